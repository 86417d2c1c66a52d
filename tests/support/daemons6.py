"""Timers and queries for real DHCPv6 servers."""

import json
from collections.abc import Callable
from typing import Any

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import ask
from ddhcp.testbed.nodes import Node
from ddhcp.testbed.waiting import wait_until

PATIENCE_S = 90
LEASE_S = 600
SERVERS = (0, 1)
TIMERS = f"dhcp.lease-time = {LEASE_S}\ndhcp.renewal-time = 4\ndhcp.rebinding-time = 6\n"


def api(node: Node, command: str) -> dict[str, Any]:
    return json.loads(b"".join(ask(node.socket, Request(Command.JSON, arguments={"command": command}))))


def problems(node: Node) -> set[str]:
    return {each["name"] for each in api(node, "status")["problems"]}


def wait(condition: Callable[[], object], what: str) -> None:
    wait_until(condition, PATIENCE_S, what, poll_s=0.5)
