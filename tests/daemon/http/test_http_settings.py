"""Listen addresses, token files and certificates are read, or refused with a reason."""

from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.daemon.http.tls import server_context
from ddhcp.daemon.http.tokens import read_tokens
from ddhcp.settings.listen_address import ListenAddress, parse_listen
from support.certificates import make_certificate

TOKEN = "a-token-that-nobody-guesses"
READER = "a-token-for-reading-alone"


@pytest.mark.parametrize(
    ("text", "listen"),
    [
        ("8067", ListenAddress("127.0.0.1", 8067, None)),
        ("0.0.0.0:80", ListenAddress("0.0.0.0", 80, None)),
        ("0.0.0.0%br-lan.7:80", ListenAddress("0.0.0.0", 80, None, "br-lan.7")),
        ("[::1]:8067", ListenAddress("::1", 8067, None)),
        ("unix:/run/x", ListenAddress(None, 0, "/run/x")),
    ],
)
def test_listen_addresses_are_parsed(text: str, listen: ListenAddress) -> None:
    assert parse_listen(text) == listen
    assert parse_listen(str(listen)) == listen


@pytest.mark.parametrize(
    "text", ["", "localhost:80", "1.2.3.4:x", "1.2.3.4:70000", "unix:", ":", "1.2.3:80", "80:", "0.0.0.0%:80"]
)
def test_invalid_listen_addresses_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"port|ADDRESS|unix"):
        parse_listen(text)


@pytest.mark.parametrize(
    ("content", "mode", "words"),
    [
        (b"short", 0o600, "16 to 512"),
        (b"two words are not a token", 0o600, "one word"),
        (f"ann {TOKEN}\nbob short".encode(), 0o600, "line 2"),
        (f"ann {TOKEN}\nbob {TOKEN}".encode(), 0o600, "line 2 repeats"),
        (b"x" * 100_000, 0o600, "larger than"),
        (TOKEN.encode(), 0o644, "open to others"),
        (b"\xff" * 20, 0o600, "not UTF-8 text"),
        (None, 0, "umask"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_bad_token_files(tmp_path: Path, content: bytes | None, mode: int, words: str) -> None:
    path = tmp_path / "token"
    if content is not None:
        path.write_bytes(content)
        path.chmod(mode)
    with pytest.raises(StartError, match=words) as refusal:
        read_tokens(str(path))
    assert "\n" not in str(refusal.value)
    assert TOKEN not in str(refusal.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    ("text", "tokens"),
    [
        (f"{TOKEN}\n", {TOKEN: "token"}),
        (f"#{TOKEN}\n", {}),
        (f"{TOKEN} #for-the-monitoring-host\n", {TOKEN: "token"}),
        (f"# staff\r\n\r\nzoë:\t{TOKEN}  # laptop\r\n{READER}", {TOKEN: "zoë", READER: "token"}),
        (f"#ann {TOKEN}\n", {}),
        ("", {}),
    ],
)
def test_token_files(tmp_path: Path, text: str, tokens: dict[str, str], encoding: str) -> None:
    path = tmp_path / "token"
    path.write_bytes(text.encode(encoding))
    path.chmod(0o640)
    assert read_tokens(str(path)) == tokens


def test_bad_certificates_are_explained(tmp_path: Path) -> None:
    cert, key = make_certificate(tmp_path / "a")
    for files, words in (
        ((cert, make_certificate(tmp_path / "b")[1]), "does not belong"),
        (make_certificate(tmp_path / "c", "-passout", "pass:secret"), "has a passphrase"),
        ((key, key), "needs a certificate"),
        ((f"{cert}.pem", key), "No such file"),
        ((cert, f"{key}.pem"), "does not exist"),
    ):
        with pytest.raises(StartError, match=words):
            server_context(*files)
