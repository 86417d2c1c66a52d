"""A search of all servers' leases finds what a search of their whole list finds, but fetches fewer."""

from contextlib import ExitStack

import pytest

from ddhcp.control_protocol.client_search import matcher, with_vendor
from support.managed_lan6 import ManagedLan6
from support.virtual_lan import mac

HOSTS = """
reservation = [{ mac = "02:00:00:00:00:02", hostname = "printer" }]
labels = { "02:00:00:00:00:02" = "Second floor" }
"""


@pytest.mark.slow
def test_the_daemon_leaves_out_only_leases_that_do_not_match(tmp_path, monkeypatch):
    with ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml=HOSTS)
        lan.pass_time(5)
        lan.sent_names = {1: b"laptop", 2: b"npi123"}
        assert all(lan.boot(device, at=device % 2) for device in (1, 2, 3))
        lan.pass_time(5)
        for server in lan.servers:
            everything = server.ask("leases", everywhere=True)["leases"]
            texts = [
                "lap",
                "printer",
                "npi",
                "floor",
                mac(3).hex(),
                "cellar",
                "cellar laptop",
                everything[0]["address"],
            ]
            for text in texts:
                sent = server.ask("leases", everywhere=True, may_match=text)["leases"]
                wanted = [row["address"] for row in everything if matcher(text)(with_vendor(row))]
                assert [row["address"] for row in server.json("leases", text)["clients"]] == wanted != []
                assert len(sent) == (3 if text == "cellar" else 1), text
