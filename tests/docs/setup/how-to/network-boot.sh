. "$ROOT/tests/docs/pair.sh"
make_pair
cd "$WORK"
# An IPv6 subnet, and the boot server's addresses and files.
ip address add 2001:db8:1::5/64 dev eth0 nodad
ip address add 192.168.1.5/24 dev eth0
outside ip address add 2001:db8:1::1/64 dev eth0 nodad
printf '[[subnet]]\nnetwork = "2001:db8:1::/64"\n' | ddhcpctl config merge -
mkdir -p -m 755 /var/lib/tftpboot
echo loader >/var/lib/tftpboot/ipxe.efi
