"""The parts of the DHCPv6 import that are the same for all servers.

The readers express DHCPv6 settings in the same rules and conditions as DHCPv4 settings, but keep them apart, in
``ImportModel.dhcp6``. ``writer`` joins the two families.
"""
