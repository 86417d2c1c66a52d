"""The change log names the devices that its entries are about."""

import pytest

from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]

ABSENT = "02:00:5e:10:00:77"


@pytest.mark.slow
def test_each_server_names_the_device_of_a_change(lived_in: LivedInLan) -> None:
    first = lived_in.servers[0]
    for command, names in (
        ("deny tablet", {"tablet"}),
        ("deny --remove tablet", {"tablet"}),
        ("reserve tv", {"Living room TV"}),
        ("label tv Lounge", {"Lounge"}),
        ("config set lease-time=3h", {None}),
        (f"reserve {ABSENT} 192.168.1.77 --name scanner", {"scanner"}),
        (f"reserve {ABSENT} 192.168.1.78", {"scanner"}),
        (f"reserve --remove {ABSENT}", {"scanner"}),
    ):
        first.json(*command.split())
        for server in lived_in.servers:
            assert {each.get("device") for each in server.ask("config-log")["log"][0]["changes"]} == names, command
    assert f"- reservation {ABSENT} (scanner)" in first.ctl("config", "log")
