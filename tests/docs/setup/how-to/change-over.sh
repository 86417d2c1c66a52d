# A network that dnsmasq serves, with a client that has a lease. The pair is made after the import.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_"$(dpkg --print-architecture)".deb
else
    cp -a /etc /tmp/ddhcp-docs
    mount --bind /tmp/ddhcp-docs/etc /etc
    mkdir -p /etc/ddhcp
fi
. "$ROOT/tests/docs/pair.sh"
mkdir -p /run/ddhcp/dnsmasq /var/lib/misc
mount -t tmpfs tmpfs /var/lib/misc
cat >/etc/dnsmasq.conf <<'END'
port=0
interface=eth0
dhcp-option=option:router,192.168.1.1
dhcp-option=option:dns-server,192.168.1.1
dhcp-range=192.168.1.50,192.168.1.150,12h
dhcp-host=02:00:5e:10:00:01,192.168.1.9,printer
pid-file=/run/ddhcp/dnsmasq/pid
END
echo "$(($(date +%s) + 3600)) 02:00:5e:10:00:02 192.168.1.77 laptop *" >/var/lib/misc/dnsmasq.leases
if [ -d /run/systemd/system ]; then
    printf '[Service]\nExecStart=%s --keep-in-foreground --user=root\n[Install]\nWantedBy=multi-user.target\n' \
        "$(command -v dnsmasq)" >/etc/systemd/system/dnsmasq.service
    systemctl enable --now dnsmasq
else
    dnsmasq --user=root
fi
