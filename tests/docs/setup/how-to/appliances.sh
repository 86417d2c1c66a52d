. "$ROOT/tests/docs/pair.sh"
make_pair
cd "$WORK"
cat >config.xml <<'END'
<opnsense>
  <interfaces><lan><enable>1</enable><ipaddr>192.168.1.254</ipaddr><subnet>24</subnet></lan></interfaces>
  <dhcpd><lan><enable>1</enable><range><from>192.168.1.100</from><to>192.168.1.199</to></range></lan></dhcpd>
</opnsense>
END
