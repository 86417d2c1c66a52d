"""The join token and the first policy of ``ddhcp init``."""

import tomllib
from ipaddress import IPv4Address, IPv4Network

import pytest

from ddhcp.console.errors import StartError
from ddhcp.ctl import join_token
from ddhcp.setup import first_policy, local_file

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


@pytest.mark.parametrize(
    ("network", "expected"),
    [
        ("10.0.0.0/24", "10.0.0.10-10.0.0.249"),
        ("10.0.0.0/26", "10.0.0.2-10.0.0.62"),
        ("10.0.0.0/30", "10.0.0.2-10.0.0.2"),
        ("10.0.0.0/23", "10.0.0.100-10.0.1.249"),
    ],
)
def test_a_small_mesh_leases_nearly_the_whole_network(network, expected):
    assert str(first_policy.default_range(IPv4Network(network), is_mesh=True)) == expected


@pytest.mark.parametrize(
    "text",
    [
        '# mine\nhttp.listen = "8067"\n[log]\nlevel = "debug"',
        '# mine\r\n[http]  # dashboard\r\nlisten = "8067"\r\ncert-file = "/old"\r\n[log]\r\nlevel = "debug"\r\n',
        '# mine\n[log]\nlevel = "debug"\n[http]\nlisten = "8067"\n',
    ],
)
def test_a_setting_is_added_to_a_file_of_any_layout(text):
    changed = local_file.with_values(text, {"http.cert-file": "/new", "names.listen": "10.0.0.2:1053"}, "f")
    assert changed.startswith("# mine")
    assert tomllib.loads(changed) == {
        "http": {"listen": "8067", "cert-file": "/new"},
        "names": {"listen": "10.0.0.2:1053"},
        "log": {"level": "debug"},
    }


@pytest.mark.parametrize("decoy", ['# listen = "1",', "token-file = '/listen = 1',"])
def test_only_the_real_key_of_an_inline_table_is_edited(decoy):
    text = f'http = {{\n  {decoy}\n  "listen" = "8067",\n}}\n'
    assert local_file.with_values(text, {"http.listen": "80"}, "f") == text.replace("8067", "80")


def test_a_file_that_cannot_be_edited_is_refused_with_the_cure():
    with pytest.raises(StartError, match=r"yourself.*cert-file"):
        local_file.with_values('http = { listen = "8067" }', {"http.cert-file": "/new"}, "f")
