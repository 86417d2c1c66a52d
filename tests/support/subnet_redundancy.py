"""A pair whose servers compare which subnets they hear."""

import contextlib

import pytest

from ddhcp.daemon.cluster.evidence import ASK_EVERY_S
from ddhcp.dhcp import constants as c
from support.managed_lan6 import ManagedLan6
from support.segment import say


@pytest.fixture
def lan(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        yield ManagedLan6(tmp_path, monkeypatch, resources)


def compare(lan):
    lan.pass_time(ASK_EVERY_S + 1)


def discover(lan, to, times=1, **fields):
    for number in range(times):
        for server in to:
            lan.client_sends(server, say(c.DISCOVER, 100 + number, **fields))
        lan.pass_time(2)
