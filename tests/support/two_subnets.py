"""A shared configuration with two subnets, and the offers under it."""

import pytest

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.api_host import client
from support.cluster import pass_time

LAN, LAB = "10.0.0.0/21", "10.0.8.0/24"
POLICY = f"""
subnet = [{{ network = "{LAN}" }}, {{ network = "{LAB}", relays = "10.0.8.1" }}, {{ network = "2001:db8:1::/64" }}]
class = [{{ name = "lab", vendor-class = "lab", options = {{ domain-name = "lab.example" }} }}]
"""


def offer(cluster, node=1):
    options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), 55: bytes((3, 6, 12, 15))}
    for xid in range(1, 6):  # a node first claims the block of a reserved address
        if found := cluster.swarm.client_sends(node, Message(xid=xid, chaddr=client(1), options=options)):
            return found[0]
        pass_time(cluster, 4)
    pytest.fail("no offer")
