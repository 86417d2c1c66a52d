# Check the boot file for each firmware type.
printf '#!/bin/sh\nset\n' >/tmp/ddhcp-docs/show
chmod +x /tmp/ddhcp-docs/show
boots() { udhcpc -i far-lan0 -f -q -n -t 20 -T 1 -s /tmp/ddhcp-docs/show "$@" | tee /tmp/ddhcp-docs/reply; }
boots -V PXEClient:Arch:00000:UNDI:002001
grep "boot_file='undionly.kpxe'" /tmp/ddhcp-docs/reply
grep "siaddr='192.168.1.5'" /tmp/ddhcp-docs/reply
boots -V PXEClient:Arch:00007:UNDI:003016
grep "boot_file='ipxe.efi'" /tmp/ddhcp-docs/reply
boots -V HTTPClient:Arch:00016:UNDI:003001
grep "boot_file='http://192.168.1.5/ipxe.efi'" /tmp/ddhcp-docs/reply
boots -V PXEClient:Arch:00007:UNDI:003016 -x 0x4d:69505845
grep "boot_file='http://192.168.1.5/menu.ipxe'" /tmp/ddhcp-docs/reply
