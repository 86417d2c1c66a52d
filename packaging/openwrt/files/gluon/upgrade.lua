#!/usr/bin/lua
-- Opens Gluon's firewall, and copies the section ddhcpd of site.conf to /etc/config/ddhcpd.

local site = require 'gluon.site'
local uci = require('simple-uci').cursor()

local function accept(name, zone, family, ports, source)
	uci:section('firewall', 'rule', name, {
		name = name, src = zone, src_ip = source, family = family, proto = 'udp', dest_port = ports, target = 'ACCEPT',
	})
end

accept('ddhcp_peers', 'mesh', 'ipv6', '1234-1235', 'fe80::/10')
accept('ddhcp_broadcasts', 'mesh', 'ipv4', '67') -- they arrive on br-client
accept('ddhcp_renewals', 'loc_client', 'ipv4', '67') -- they arrive on local-node
uci:save('firewall')

local network, next_node = site.ddhcpd.range(site.prefix4()), site.next_node.ip4()
if not (network and next_node and site.prefix4()) then
	-- A node that comes from a domain with IPv4 must not serve that domain's addresses here. A node that its owner has
	-- disabled keeps its network, which marks that choice.
	if uci:get('ddhcpd', 'server_identify', 'payload') and uci:get_bool('ddhcpd', 'settings', 'enabled') then
		uci:set('ddhcpd', 'settings', 'enabled', false)
		uci:delete('ddhcpd', 'settings', 'block_network')
		uci:delete('ddhcpd', 'server_identify')
		uci:save('ddhcpd')
	end
	return
end

-- Once the node is configured, its owner's choice survives upgrades.
local is_configured = uci:get('ddhcpd', 'settings', 'block_network')
uci:section('ddhcpd', 'ddhcpd', 'settings', {
	enabled = is_configured and uci:get('ddhcpd', 'settings', 'enabled') or site.ddhcpd.enabled(true),
	block_network = network,
})

-- Setting nil deletes an option, so one that has left site.conf returns to its default, as on a newly flashed node.
uci:set('ddhcpd', 'settings', 'block_size_pow', site.ddhcpd.block_size())
for _, option in ipairs({'block_timeout', 'tentative_timeout', 'spare_leases', 'dhcp_lease_time'}) do
	uci:set('ddhcpd', 'settings', option, site.ddhcpd[option]())
end

-- Visitors are on the server link, and could ask for each other's names and places.
uci:set('ddhcpd', 'settings', 'share_needs_key', site.ddhcpd.share_needs_key(true))

local function set_option(name, code, address)
	uci:section('ddhcpd', 'dhcp_option', name, {code = code, len = 4, payload = address})
end

-- Clients get the mask of the whole mesh, of which the pool may be a part.
local mask = 2 ^ 32 - 2 ^ (32 - tonumber(site.prefix4():match('%d+$')))
local function octet(shift)
	return math.floor(mask / 2 ^ shift) % 256
end

-- The names are those of the ddhcpd package, so that its sections are replaced.
set_option('netmask', 1, ('%d.%d.%d.%d'):format(octet(24), octet(16), octet(8), octet(0)))
set_option('server_identify', 54, next_node)
uci:save('ddhcpd')
