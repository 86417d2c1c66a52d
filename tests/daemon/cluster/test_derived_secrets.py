"""What follows from the swarm key depends on its secret, and tokens stay out of the process list."""

import subprocess
import sys
from dataclasses import replace

from ddhcp.ctl import join_token
from ddhcp.daemon.cluster.secrets import decrypt, encrypt
from ddhcp.daemon.health.local_settings import _digest
from ddhcp.swarm import Key, KeyRing

SECRET = b"k" * 32
KEY = Key.derive(SECRET)
SAME_ID = replace(Key.derive(b"o" * 32), key_id=KEY.key_id)  # every message shows the ID
URL = "json://127.0.0.1/password"
PRINT_COMMAND_LINE = """
from ddhcp.ctl.join_token import hide_from_process_list
hide_from_process_list()
print(open("/proc/self/cmdline").read(), end="")
"""


def test_the_id_of_the_key_does_not_decrypt_alert_urls() -> None:
    token = encrypt([URL], KEY).decode()
    assert (decrypt(token, KEY), decrypt(token, SAME_ID)) == ([URL], [])


def test_the_digest_of_tokens_has_32_bits_and_needs_the_key() -> None:
    ours, guessed = (_digest(["token"], KeyRing(key, (key,)))[0] for key in (KEY, SAME_ID))
    assert ours != guessed
    assert len(bytes.fromhex(ours)) == 4
    assert _digest(["token"], None) == ("", "")


def test_the_dashboards_token_changes_with_the_key_and_does_not_show_it() -> None:
    token = join_token.dashboard_token(SECRET)
    assert token != join_token.dashboard_token(SECRET + b"!")
    assert len(token) == 32
    assert bytes.fromhex(token) not in SECRET + KEY.secret


def test_join_tokens_and_urls_are_hidden_from_the_process_list() -> None:
    secrets = [join_token.encode(SECRET), URL]
    shown = subprocess.check_output([sys.executable, "-c", PRINT_COMMAND_LINE, "join", *secrets], text=True)
    assert shown.split("\0")[-4:-1] == ["join", *("x" * len(each) for each in secrets)]
