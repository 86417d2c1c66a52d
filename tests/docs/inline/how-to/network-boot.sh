# Check the boot file for each firmware type.
reply=$(lease eth0 -V PXEClient:Arch:00000:UNDI:002001)
grep "boot_file='undionly.kpxe'" <<<"$reply"
grep "siaddr='192.168.1.5'" <<<"$reply"
lease eth0 -V PXEClient:Arch:00007:UNDI:003016 | grep "boot_file='ipxe.efi'"
lease eth0 -V HTTPClient:Arch:00016:UNDI:003001 | grep "boot_file='http://192.168.1.5/ipxe.efi'"
lease eth0 -V PXEClient:Arch:00007:UNDI:003016 -x 0x4d:69505845 | grep "boot_file='http://192.168.1.5/menu.ipxe'"
# Over IPv6, firmware sends its vendor class in option 16 and asks for option 59.
boot_url() {
    outside python3 - "$1" <<'END'
import socket, struct, sys
vendor = struct.pack("!IH", 343, len(sys.argv[1])) + sys.argv[1].encode()
options = {1: bytes.fromhex("00030001020000000001"), 6: struct.pack("!H", 59), 8: bytes(2), 16: vendor}
with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as client:
    client.bind(("::", 546))
    client.settimeout(20)
    request = b"\x0babc" + b"".join(struct.pack("!HH", code, len(value)) + value for code, value in options.items())
    client.sendto(request, ("ff02::1:2", 547, 0, socket.if_nametoindex("eth0")))
    print(client.recv(2048))
END
}
boot_url PXEClient:Arch:00007:UNDI:003016 | grep -F "tftp://[2001:db8:1::5]/ipxe.efi"
boot_url HTTPClient:Arch:00016:UNDI:003001 | grep -F "http://[2001:db8:1::5]/ipxe.efi" | grep HTTPClient
for server in 192.168.1.5 "[2001:db8:1::5]"; do
    outside curl --silent --globoff --noproxy '*' --max-time 20 "tftp://$server/ipxe.efi" | grep loader
done
# The machine that did not boot.
ddhcpctl -v 2
MAC=02:00:5e:10:00:01 lease eth0 -V PXEClient:Arch:00007:UNDI:003016
ddhcpctl explain 02:00:5e:10:00:01 | tr -s ' \n' ' ' | grep -F "Its classes: uefi. - It gets the boot file ipxe.efi."
ddhcpctl -v 1
