# The life of a server that ./install has installed from /root/ddhcp, under systemd. See test_wheel.py, which sets:
#   UPGRADE, RESTART, ...   the manual's commands
#   LAST_RELEASE            the version of the clone's previous commit
#   NOTIFY                  flags of ddhcp init for alerts
#   PARTNER_PROGRAMS        the second server's own installation, which stays as it is
. "$ROOT/tests/docs/pair.sh"
trap 'ip link delete eth0' EXIT
# Removing /etc/ddhcp here would also detach what the second machine has mounted on it.
second sh -ec 'cp -a /etc /run/etc; mount --bind /run/etc /etc'
PS4='+ $SECONDS s: '
hostname attic
cd /root/ddhcp
unset PYTHONDONTWRITEBYTECODE PYTHONPYCACHEPREFIX  # the service cannot cache its own bytecode

partner() { second env PYTHONPYCACHEPREFIX=/run/bytecode PATH="$PARTNER_PROGRAMS:$PATH" "$@"; }
reports() { "$1" ddhcpctl status --json | python3 -c "import json, sys; s = json.load(sys.stdin); sys.exit(not ($2))"; }
address_of() { MAC=02:00:5e:10:00:$1 lease eth0 | grep -E '^(ip|router|dns)='; }

# With only the server 192.168.1.$1 in reach, the laptop has what dnsmasq gave it, and a new device gets another address.
serves_alone() {
    for port in 0 $((4 - $1)); do outside bridge link set dev "$port-eth0" isolated on; done
    [ "$(address_of 01)" = "$LAPTOP" ]
    DEVICES=$((DEVICES + 1))
    address_of $DEVICES | grep ^ip= >>/root/leased
    [ -z "$(sort /root/leased | uniq -d)" ]
    for port in 0 $((4 - $1)); do outside bridge link set dev "$port-eth0" isolated off; done
}

: Migrate from dnsmasq, with alerts
cat >/etc/dnsmasq.conf <<END
port=0
no-ping
interface=eth0
dhcp-range=192.168.1.20,192.168.1.250,1h
dhcp-option=option:router,192.168.1.1
dhcp-option=option:dns-server,192.168.1.1
dhcp-leasefile=/root/dnsmasq.leases
END
printf '[Service]\nExecStart="%s" -k -C /etc/dnsmasq.conf\n[Install]\nWantedBy=multi-user.target\n' \
    "$(command -v dnsmasq)" >/etc/systemd/system/dnsmasq.service
systemctl enable --now dnsmasq
LAPTOP=$(address_of 01)
DEVICES=10
grep ^ip= <<<"$LAPTOP" >/root/leased
ddhcp init --yes --from /etc/dnsmasq.conf $NOTIFY
systemctl is-enabled ddhcp@lan
[ "$(systemctl is-active dnsmasq)" = inactive ]
ddhcpctl test-alert
partner $(ddhcp init --notify none --json | field join_command)
serves_alone 2

: Replace the dead server by one with its name and address
eventually reports env 's["stop"]["safe"]'
systemctl kill --signal=KILL ddhcp@lan
systemctl disable --now ddhcp@lan
rm -r /etc/ddhcp /var/lib/ddhcp /etc/systemd/system/ddhcp@.service
systemctl daemon-reload
eventually reports partner 's["redundancy"]["peers"][0]["state"] == "unreachable"'
JOIN=$(partner sh -ec "$REPLACE" | grep -o 'ddhcp join .*')
$JOIN
systemctl is-enabled ddhcp@lan
serves_alone 2

: Downgrade with the partner out of reach, so that leases and configuration come from the disk alone
ddhcp init --yes --answer-dns
ddhcpctl reserve 02:00:5e:10:00:02 192.168.1.9
ddhcpctl config set peer-down-after=never
PHONE=$(address_of 03)
grep ^ip= <<<"$PHONE" >>/root/leased
outside ip link set 2-eth0 nomaster
sh -ec "$DOWNGRADE"
ddhcpctl explain 192.168.1.9  # this version has kept its own modules
reports env "s['version'] != '$LAST_RELEASE'"
sh -ec "$RESTART"
reports env "s['version'] == '$LAST_RELEASE'"
[ "$(address_of 03)" = "$PHONE" ]
address_of 02 | grep "^ip='192.168.1.9'"
ddhcpctl config show --effective | grep 'peer-down-after = "never"'
outside ip link set 2-eth0 master eth0
eventually has_partner env
serves_alone 2
serves_alone 3

: Upgrade a server that the last release has installed and set up, under a strict umask
systemctl disable --now ddhcp@lan
rm -r /etc/ddhcp /var/lib/ddhcp
partner sh -ec "$RETIRE"
$JOIN
serves_alone 2
reports env "s['version'] == '$LAST_RELEASE'"
sh -ec "$BACKUP"
DAEMON=$(systemctl show --property=MainPID ddhcp@lan)
(umask 027; sh -ec "$UPGRADE") >/root/said
grep -Fx "  $(head -1 <<<"$RESTART")" /root/said
[ "$(systemctl show --property=MainPID ddhcp@lan)" = "$DAEMON" ]
serves_alone 2
for command in status leases check; do  # their modules are imported after the files were replaced
    ddhcpctl $command >/root/said 2>&1 || true
    [ -z "$(grep -E 'classic daemon|Traceback' /root/said)" ]
done

: The check refuses the restart while the service cannot read a file
MODULE=$(echo /usr/local/share/uv/tools/ddhcp/lib/*/site-packages/ddhcp/core/node.py)
chmod o= "$MODULE"
sh -ec "$RESTART" 2>&1 | grep "who cannot access $MODULE"
[ "$(systemctl show --property=MainPID ddhcp@lan)" = "$DAEMON" ]
chmod o=r "$MODULE"
sh -ec "$RESTART"
reports env "s['version'] == '$(partner ddhcpctl status --json | field version)'"
eventually has_partner env
serves_alone 2
diff -rq --exclude=__pycache__ --exclude=README.md --exclude=sim src/ddhcp /usr/local/share/uv/tools/ddhcp/lib/*/site-packages/ddhcp

: Uninstall
./install --remove 2>&1 | grep "stop the server first: sudo systemctl disable --now ddhcp@lan$"
sh -ec "$UNINSTALL"
partner sh -ec "$RETIRE"
serves_alone 3
reports partner 'not s["redundancy"]["peers"]'
[ -s /var/lib/ddhcp/lan/leases.sqlite ]

: A new installation beside the former settings says how to start the server
./install | grep "^  systemctl enable --now ddhcp@lan$"
./install --remove
sh -ec "$PURGE"
[ -z "$(find /etc /usr/local/bin /usr/local/share /var/lib -name 'ddhcp*')" ]
