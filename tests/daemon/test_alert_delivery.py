"""Messages reach real servers through Apprise, and no error reveals a URL."""

import socket
import ssl
from contextlib import closing
from urllib.parse import quote

import pytest

from ddhcp.console.errors import StartError
from ddhcp.daemon.alerts.delivery import deliver
from ddhcp.daemon.alerts.destinations import MAX_URLS, read_destinations
from ddhcp.daemon.alerts.messages import Message
from ddhcp.daemon.setup.notify import wanted_destinations
from support.certificates import make_certificate
from support.receivers import PASSWORD, MailServer, WebServer

MESSAGE = Message("[ddhcp] Küche: Test", "<b>cellar</b> said [Errno 28] No space", "warning")


def test_each_destination_gets_the_message_or_has_its_own_error():
    with closing(WebServer()) as web, closing(MailServer()) as mail, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        expected = {
            f"{mail.url}&to=admin@example.org": "",
            f"http://{web.address}/hook?key=SECRET": "",
            f"http://{web.address}/plain": "",
            f"ntfy://{web.address}/alarms?mode=private": "",
            f"{mail.url}&to=nobody@example.org": "SMTP status 550",
            f"{mail.url}&to=admin@example.org&mode=starttls": "the server does not offer TLS on this port",
            f"json://{web.address}/broken/SECRET": "HTTP status 503",
            f"json://user:SECRET@127.0.0.1:{closed.getsockname()[1]}/SECRET": "Connection refused",
        }
        assert deliver([(url, MESSAGE) for url in expected]) == list(expected.values())
    (letter,) = mail.received
    assert (letter["subject"], letter["to"]) == (MESSAGE.title, "admin@example.org")
    assert (letter.get_content_type(), letter.get_content().strip()) == ("text/plain", MESSAGE.body)
    posted = {each["path"]: each for each in web.received}
    assert tuple(posted["/hook?key=SECRET"][key] for key in ("title", "message", "type")) == MESSAGE
    assert (posted["/"]["topic"], posted["/"]["message"]) == ("alarms", MESSAGE.body)


@pytest.mark.slow
def test_mail_and_chat_over_tls_trust_what_the_system_trusts(tmp_path, monkeypatch):
    certificate, key = make_certificate(tmp_path)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate, key)
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    with closing(WebServer(tls=tls)) as web, closing(MailServer(tls=tls)) as mail:
        letter = mail.url.replace("mailto://", "mailtos://ddhcp:{}@") + "&to=admin@example.org"
        expected = {
            f"https://{web.address}/hook": "",
            f"ntfys://{web.address}/alarms?mode=private": "",
            f"mmosts://{web.address}/token": "",
            letter.format(quote(PASSWORD)): "",
            letter.format("wrong"): "the mail server refuses the user or password",
        }
        jobs = [(url, MESSAGE) for url in expected]
        assert deliver(jobs) == ["the server's certificate is not trusted"] * len(jobs)
        monkeypatch.setenv("SSL_CERT_FILE", certificate)
        assert deliver(jobs) == list(expected.values())
    assert [each["subject"] for each in mail.received] == [MESSAGE.title]
    posted = {each["path"]: each for each in web.received}
    assert posted["/hook"]["title"] == posted["/"]["title"] == MESSAGE.title
    assert MESSAGE.title in posted["/hooks/token"]["text"]


@pytest.mark.parametrize(
    "given", [["SECRET@example.org"], [""], ["pigeon://SECRET"], [f"json://SECRET/{x}" for x in range(MAX_URLS + 1)]]
)
def test_the_set_up_refuses_unusable_urls_without_quoting_them(given):
    with pytest.raises(StartError, match="URL") as refused:
        wanted_destinations(given)
    assert "SECRET" not in str(refused.value)


def test_the_file_may_come_from_any_editor_but_must_be_private(tmp_path):
    path = tmp_path / "urls"
    path.write_bytes(b"\xef\xbb\xbf# mine\r\n\r\n json://127.0.0.1/a \r\njson://127.0.0.1/a")
    path.chmod(0o644)
    with pytest.raises(StartError, match="open to others"):
        read_destinations(str(path))
    path.chmod(0o600)
    assert [each.url for each in read_destinations(str(path))] == ["json://127.0.0.1/a"]
