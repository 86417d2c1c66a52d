"""The join token and the first policy of ``ddhcp init``."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network

import pytest

from ddhcp.console.errors import StartError
from ddhcp.daemon.setup import first_policy, join_token

SECRET = b"a key may be any text of 16 bytes or more \xff"
TOKEN = join_token.encode(SECRET)


@pytest.mark.parametrize("pasted", [TOKEN, f"\ufeff{TOKEN}\r\n", f"'{TOKEN}'", f"{TOKEN[:30]}\n  {TOKEN[30:]}"])
def test_a_pasted_token_gives_the_key(pasted: str) -> None:
    assert join_token.decode(pasted) == SECRET


def test_a_token_with_a_lost_or_wrong_character_is_refused() -> None:
    damaged = [TOKEN[:at] + text + TOKEN[at + 1 :] for at in range(len(TOKEN)) for text in ("", "ä", "0", "A")]
    for token in {*damaged, "", "ddhcp1..", "ddhcp1.TOKEN"} - {TOKEN}:
        with pytest.raises(StartError, match="prints it again"):
            join_token.decode(token)


@pytest.mark.parametrize(
    ("network", "leased", "expected"),
    [
        ("192.168.1.0/24", [], "192.168.1.100-192.168.1.249"),
        ("192.168.1.0/24", ["192.168.1.20", "10.0.0.5"], "192.168.1.20-192.168.1.249"),
        ("10.0.0.0/16", [], "10.0.0.100-10.0.255.249"),
        ("10.0.0.32/27", [], "10.0.0.48-10.0.0.62"),
        ("10.0.0.0/30", [], "10.0.0.2-10.0.0.2"),
    ],
)
def test_the_default_range(network: str, leased: list[str], expected: str) -> None:
    found = first_policy.default_range(IPv4Network(network), [int(IPv4Address(each)) for each in leased])
    assert str(found) == expected
