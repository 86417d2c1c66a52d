"""Messages reach real servers through Apprise, and no error reveals a URL."""

import socket
import ssl
import subprocess
from contextlib import closing
from urllib.parse import quote

import pytest

from ddhcp.console.errors import StartError
from ddhcp.daemon.alerts.delivery import deliver
from ddhcp.daemon.alerts.destinations import (
    MAX_URLS,
    NO_CHAT,
    NO_TOPIC,
    missing_target,
    parse_destinations,
    read_destinations,
    unambiguous_url,
)
from ddhcp.daemon.alerts.messages import Message
from ddhcp.daemon.alerts.outbox import PARTLY_SENT, UNANSWERED
from ddhcp.daemon.alerts.safeguards import REDIRECTED
from ddhcp.setup.notify import wanted_destinations
from support.certificates import make_certificate
from support.receivers import PASSWORD, MailServer, WebServer

MESSAGE = Message("[ddhcp] Küche: Test", "<b>cellar</b> said [Errno 28] No space", "warning")


@pytest.mark.slow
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


@pytest.mark.netns
def test_a_message_counts_as_sent_only_if_it_reached_the_named_host(isolated):
    with closing(WebServer()) as web, closing(MailServer()) as mail:
        expected = {
            **{f"http://{web.address}/moved/{status}": REDIRECTED for status in (301, 302, 303)},
            f"mmost://{web.address}/moved/302/token": REDIRECTED,
            **{f"{kind}://{web.address}/moved/301?method=GET": REDIRECTED for kind in ("json", "form")},
            f"http://{web.address}/moved/308": "",
            "ntfy://localhost": NO_TOPIC,
            f"NTFYS://user:SECRET@{web.address}/?priority=high": NO_TOPIC,
            f"ntfy://{web.address}?to=alarms": "",
            f"{mail.url}&to=admin@example.org&mode=starttls": "the server does not offer TLS on this port",
        }
        assert deliver([(url, MESSAGE) for url in expected]) == list(expected.values())
    assert sorted((each["path"], each["message"]) for each in web.received) == [
        ("/", MESSAGE.body),
        ("/final", MESSAGE.body),
    ]
    assert not mail.received


@pytest.mark.netns
@pytest.mark.slow
def test_matrix_follows_the_redirected_lookup_of_its_server_and_logs_out(isolated, tmp_path, monkeypatch):
    certificate, key = make_certificate(tmp_path)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate, key)
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", certificate)
    with closing(WebServer(tls=tls)) as web:
        web.answer = {
            "m.homeserver": {"base_url": f"https://{web.address}"},
            "access_token": "token",
            "user_id": "@dhcp:chat.test",
            "home_server": "chat.test",
            "room_id": "!room:chat.test",
        }
        assert deliver([(f"matrixs://dhcp:password@{web.address}/!room:chat.test", MESSAGE)]) == [""]
    (sent,) = [each for each in web.received if "/send/" in each["path"]]
    assert MESSAGE.body in sent["body"]
    assert web.received[-1]["path"].endswith("/logout")


@pytest.mark.netns
@pytest.mark.slow
def test_a_message_that_may_have_arrived_is_told_from_one_that_has_not(isolated):
    with closing(WebServer()) as web, closing(MailServer()) as mail, socket.create_server(("127.0.0.1", 0)) as mute:
        expected = {
            f"{mail.url}&to=nobody@example.org,admin@example.org": f"{PARTLY_SENT} (SMTP status 550)",
            f"{mail.url}&to=nobody@example.org": "SMTP status 550",
            f"json://{web.address}/slow": "",
            f"json://{web.address}/mute?rto=0.5": UNANSWERED,
            f"jsons://127.0.0.1:{mute.getsockname()[1]}/no-handshake?cto=0.5": "timed out",
        }
        copied = (f"{mail.url}&to=admin@example.org&cc=nobody@example.org", MESSAGE)
        *errors, error_of_copy = deliver([*((url, MESSAGE) for url in expected), copied])
    assert errors == list(expected.values())
    assert error_of_copy == f"{PARTLY_SENT} (SMTP status 550)"
    assert len(mail.received) == 2


@pytest.mark.netns
@pytest.mark.slow
def test_a_message_that_is_too_long_for_its_service_arrives_in_parts(isolated):
    words = [f"word{number}" for number in range(1000)]
    with closing(WebServer()) as web:
        assert deliver([(f"mmost://{web.address}/token", MESSAGE._replace(body=" ".join(words)))]) == [""]
    parts = [each["text"] for each in web.received]
    assert max(map(len, parts)) <= 4000  # Mattermost's limit
    assert words[0] in "".join(parts)
    assert words[-1] in parts[-1]


@pytest.mark.parametrize(
    ("rest", "error"), [("", NO_CHAT), ("/?format=text", NO_CHAT), ("/4711", ""), ("/@channel", ""), ("?to=4711", "")]
)
def test_a_telegram_url_must_name_the_chat(rest, error):
    assert missing_target(f"tgram://123456789:token{rest}") == error


@pytest.mark.parametrize("between", [",", ", ", " ", "\t", ";", ",\n", " # json://127.0.0.1/former\n"])
def test_no_url_becomes_part_of_another(between):
    urls = ["mailto://127.0.0.1?to=a@example.org,b@example.org", "http://127.0.0.1/SECRET?next=http://127.0.0.1/#room"]
    assert [each.url for each in parse_destinations(between.join(urls).splitlines())] == urls


def test_the_public_ntfy_service_can_be_chosen_on_purpose():
    assert not missing_target("ntfy://alarms?mode=cloud")
    assert unambiguous_url("ntfy://alarms?mode=cloud") == "ntfy://alarms?mode=cloud"


@pytest.mark.netns
@pytest.mark.slow
def test_mail_and_chat_over_tls_trust_what_the_system_trusts(isolated, tmp_path, monkeypatch):
    authority, authority_key = make_certificate(tmp_path / "authority", subject="office")  # it has no key usage
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(*make_certificate(tmp_path, "-nodes", "-CA", authority, "-CAkey", authority_key))
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    with closing(WebServer(tls=tls)) as web, closing(MailServer(tls=tls)) as mail:
        letter = mail.url.replace("mailto://", "mailtos://ddhcp:{}@") + "&to=admin@example.org"
        web.moved_to = f"http://{web.address}/without-tls"
        expected = {
            f"https://{web.address}/hook": "",
            f"https://{web.address}/moved/308": REDIRECTED,
            f"ntfys://{web.address}/alarms?mode=private": "",
            f"mmosts://{web.address}/token": "",
            letter.format(quote(PASSWORD)): "",
            letter.format("wrong"): "the mail server refuses the user or password",
        }
        jobs = [(url, MESSAGE) for url in expected]
        unverified = (letter.format(quote(PASSWORD)) + "&verify=no", MESSAGE._replace(title="unverified"))
        assert deliver([unverified, *jobs]) == ["", *["the server's certificate is not trusted"] * len(jobs)]
        monkeypatch.setenv("SSL_CERT_FILE", authority)
        assert deliver(jobs) == list(expected.values())
        # On Debian, the Python that uv fetches finds no file of authorities, but only their folder.
        digest = subprocess.check_output(["openssl", "x509", "-noout", "-hash", "-in", authority], text=True).strip()
        (tmp_path / f"{digest}.0").symlink_to(authority)
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "missing"))
        monkeypatch.setenv("SSL_CERT_DIR", str(tmp_path))
        assert deliver([jobs[0], jobs[4]]) == ["", ""]
    assert [each["subject"] for each in mail.received] == ["unverified", MESSAGE.title, MESSAGE.title]
    posted = {each["path"]: each for each in web.received}
    assert posted["/hook"]["title"] == posted["/"]["title"] == MESSAGE.title
    assert MESSAGE.title in posted["/hooks/token"]["text"]


@pytest.mark.parametrize(
    "given",
    [
        ["SECRET@example.org"],
        [""],
        ["pigeon://SECRET"],
        ["tgram://1:SECRET"],
        [f"json://SECRET/{x}" for x in range(MAX_URLS + 1)],
    ],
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
