# A network that dnsmasq serves, with a client that has a lease. The pair is made after the import.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_"$(dpkg --print-architecture)".deb
else
    cp -a /etc /tmp/ddhcp-docs
    mount --bind /tmp/ddhcp-docs/etc /etc
    mkdir -p /etc/ddhcp
fi
. "$ROOT/tests/docs/pair.sh"
mkdir -p /run/ddhcp/dnsmasq /var/lib/misc /etc/kea
echo '{"Dhcp4": {"subnet4": [{"id": 7, "subnet": "192.168.1.0/24"}]}}' >/etc/kea/kea-dhcp4.conf
echo '{"Dhcp6": {}}' >/etc/kea/kea-dhcp6.conf
mount -t tmpfs tmpfs /var/lib/misc
cat >/etc/dnsmasq.conf <<'END'
port=0
no-ping
interface=eth0
dhcp-option=option:router,192.168.1.1
dhcp-option=option:dns-server,192.168.1.1
dhcp-range=192.168.1.50,192.168.1.150,12h
dhcp-host=02:00:5e:10:00:01,192.168.1.9,printer
pid-file=/run/ddhcp/dnsmasq/pid
END
echo "$(($(date +%s) + 3600)) 02:00:5e:10:00:02 192.168.1.77 laptop *" >/var/lib/misc/dnsmasq.leases
if [ -d /run/systemd/system ]; then
    printf '[Service]\nExecStart="%s" --keep-in-foreground --user=root\n[Install]\nWantedBy=multi-user.target\n' \
        "$(command -v dnsmasq)" >/etc/systemd/system/dnsmasq.service
    systemctl enable --now dnsmasq
else
    dnsmasq --user=root
    mount -t tmpfs tmpfs /root
fi

# Runs the page's tcpdump while a new device gets its address.
capture() {
    local pid
    timeout 60 tcpdump -Z root --immediate-mode -U "$@" 2>/run/tcpdump &
    pid=$!
    eventually grep -q listening /run/tcpdump
    MAC=02:00:5e:10:00:03 lease eth0 | grep ^ip= >/run/address
    eventually sh -c 'tcpdump -Z root -nvr /root/dhcp.pcap | grep -q ACK'
    kill "$pid"
}

# Runs the page's switch. Under systemd, a first attempt fails after dnsmasq has stopped, and must be undone.
switch_over() {
    if [ -d /run/systemd/system ]; then
        mkdir /run/systemd/system/ddhcp@lan.service.d
        printf '[Service]\nExecStartPre=false\n' >/run/systemd/system/ddhcp@lan.service.d/fault.conf
        systemctl daemon-reload
        "$@" --yes 2>&1 | grep 'dnsmasq was started again'
        systemctl is-enabled dnsmasq
        lease eth0
        rm -r /run/systemd/system/ddhcp@lan.service.d
        systemctl daemon-reload
        "$@" --yes
        [ "$(systemctl is-enabled dnsmasq)" = disabled ]
    else
        systemctl stop dnsmasq
        "$@" --yes
    fi
}
