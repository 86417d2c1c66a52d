"""``ddhcp join`` installs the partner's DNS key and read tokens, or names the files to copy."""

import pytest

from ddhcp.daemon.cluster.secrets import encrypt, labelled, lines_of
from ddhcp.daemon.http.tokens import read_tokens
from ddhcp.daemon.names.ddns.tsig_key import parse_key
from ddhcp.daemon.process.swarm_keys import signing_secret
from ddhcp.settings import names, schema
from ddhcp.setup import instance
from ddhcp.setup.dialogue import Dialogue
from ddhcp.setup.partners import Partners
from ddhcp.swarm import Key

TSIG = parse_key('key "ddns" { algorithm hmac-md5; secret "c2VjcmV0"; };')
TOKENS = {"a-token-that=nobody-guesses": "prometheus"}
URL = "json://127.0.0.1/?a=b"
KEYS = ("ddns.key-file", "http.read-token-file")


def copy_files(tmp_path, monkeypatch, *, is_given=True, settings="", relevant=KEYS):
    """Return the joining server, the values that it is to set, and its dialogue."""
    monkeypatch.setattr(instance, "SERVICE_CONFIGURATIONS", tmp_path)
    lan = instance.Instance("lan")
    instance.write_file(lan.file("key"), b"0123456789abcdef" * 4)
    lan.config.write_text(f'swarm.key-file = "{lan.file("key")}"\nhttp.listen = 8067\n{settings}')
    tokens = (f"{name} {token}" for token, name in TOKENS.items())
    secrets = [URL, *labelled(names.DDNS_KEY_FILE, [TSIG.line()]), *labelled(schema.HTTP_READ_TOKEN_FILE, tokens)]
    assert lines_of(schema.ALERT_URL_FILE, secrets) == [URL]
    encrypted = encrypt(secrets, Key.derive(signing_secret(lan.file("key")))).decode() if is_given else ""
    partner = {"name": "attic", "settings": dict(zip(KEYS, ("on", "1 token"), strict=True)), "alert_urls": encrypted}
    dialogue = Dialogue(is_interactive=False)
    return lan, Partners(lan, dialogue)._copy_files(dict.fromkeys(relevant, "off"), [partner]), dialogue


@pytest.mark.parametrize(("relevant", "copied"), [(KEYS, ["ddns.key-file"]), (KEYS[1:], [])])
def test_a_mesh_node_takes_no_token_and_only_a_key_that_it_uses(tmp_path, monkeypatch, relevant, copied):
    lan, values, dialogue = copy_files(tmp_path, monkeypatch, settings="mesh = true", relevant=relevant)
    assert (list(values), dialogue.warnings) == (copied, [])
    assert (lan.file("tsig").exists(), lan.file("read-token").exists()) == (bool(copied), False)


def test_a_partner_takes_the_key_before_the_name_server_is_shared(tmp_path, monkeypatch):
    _, values, dialogue = copy_files(tmp_path, monkeypatch, relevant=KEYS[1:])
    assert tuple(values) == KEYS
    assert "only attic's own file has ddns.servers" in dialogue.warnings[0]


@pytest.mark.parametrize("is_given", [True, False])
def test_the_files_are_copied_or_named(tmp_path, monkeypatch, is_given):
    lan, values, dialogue = copy_files(tmp_path, monkeypatch, is_given=is_given)
    paths = [lan.file("tsig"), lan.file("read-token")]
    if is_given:
        assert values == dict(zip(KEYS, map(str, paths), strict=True))
        assert (parse_key(paths[0].read_text()), read_tokens(str(paths[1]))) == (TSIG, TOKENS)
    else:
        assert not values
        assert all(str(path) in warning for path, warning in zip(paths, dialogue.warnings, strict=True))
