"""``ddhcp join`` installs the partner's DNS key and read tokens, or names the files to copy."""

from types import SimpleNamespace

import pytest

from ddhcp.daemon.cluster.secrets import encrypt, lines_of
from ddhcp.daemon.health.status import Health
from ddhcp.daemon.http.tokens import read_tokens
from ddhcp.daemon.names.ddns.tsig_key import parse_key
from ddhcp.daemon.process.swarm_keys import signing_secret
from ddhcp.settings import schema
from ddhcp.setup import instance
from ddhcp.setup.dialogue import Dialogue
from ddhcp.setup.partners import Partners
from ddhcp.swarm import Key

TSIG = parse_key('key "ddns" { algorithm hmac-md5; secret "c2VjcmV0"; };')
TOKENS = {"a-token-that=nobody-guesses": "prometheus"}
URL = "json://127.0.0.1/?a=b"
KEYS = ("ddns.key-file", "http.read-token-file")


@pytest.mark.parametrize("is_given", [True, False])
def test_the_files_are_copied_or_named(tmp_path, monkeypatch, is_given):
    monkeypatch.setattr(instance, "SERVICE_CONFIGURATIONS", tmp_path)
    lan = instance.Instance("lan")
    instance.write_file(lan.file("key"), b"0123456789abcdef" * 4)
    lan.config.write_text(f'swarm.key-file = "{lan.file("key")}"\nhttp.listen = 8067')
    tokens = {schema.HTTP_READ_TOKEN_FILE: TOKENS}
    secrets = Health.secrets(SimpleNamespace(alert_urls=lambda: [URL], tsig_key=TSIG.line(), tokens=lambda: tokens))
    assert lines_of(schema.ALERT_URL_FILE, secrets) == [URL]
    encrypted = encrypt(secrets, Key.derive(signing_secret(lan.file("key")))).decode() if is_given else ""
    partner = {"name": "attic", "settings": dict(zip(KEYS, ("on", "1 token"), strict=True)), "alert_urls": encrypted}
    dialogue = Dialogue(is_interactive=False)
    values = Partners(lan, dialogue)._copy_files(dict.fromkeys(KEYS, "off"), [partner])
    paths = [lan.file("tsig"), lan.file("read-token")]
    if is_given:
        assert values == dict(zip(KEYS, map(str, paths), strict=True))
        assert (parse_key(paths[0].read_text()), read_tokens(str(paths[1]))) == (TSIG, TOKENS)
    else:
        assert not values
        assert all(str(path) in warning for path, warning in zip(paths, dialogue.warnings, strict=True))
