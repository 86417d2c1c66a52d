if [ -d /run/systemd/system ]; then
    systemctl reload ddhcp@lan
    systemctl restart ddhcp@lan
fi
[ "$(ddhcpctl status --json | field key)" != "$OLD_KEY" ]
