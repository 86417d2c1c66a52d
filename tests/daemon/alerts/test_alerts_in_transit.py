"""An alert is neither lost nor exposed on its way to a destination."""

import ssl
from contextlib import closing
from dataclasses import replace

import pytest

from ddhcp.daemon.alerts.delivery import deliver
from ddhcp.daemon.alerts.episodes import Alert
from ddhcp.daemon.alerts.messages import Message
from ddhcp.daemon.alerts.outbox import Outbox
from ddhcp.daemon.alerts.safeguards import REDIRECTED
from support.certificates import make_certificate
from support.receivers import WebServer


@pytest.mark.parametrize("change", [{"has_ended": True}, {"level": "error"}])
def test_an_alert_that_changes_during_its_delivery_is_sent_again(change):
    begun = Alert("pool-full", "", "warning", "No address is free.", 0.0)
    changed = replace(begun, **change)
    outbox = Outbox([begun])
    on_its_way = outbox.due(0.0)
    outbox.add([changed])
    outbox.on_result(on_its_way, "", 1.0)
    assert outbox.due(1.0) == [changed]
    outbox.on_result([changed], "", 2.0)
    assert outbox.due(2.0) == []


@pytest.mark.slow
def test_a_redirect_from_https_to_http_is_not_followed(tmp_path, monkeypatch):
    certificate, key = make_certificate(tmp_path)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate, key)
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", certificate)
    message = Message("title", "body", "warning")
    with closing(WebServer(tls=tls)) as secure, closing(WebServer()) as plain:
        secure.moved_to = f"http://{plain.address}/hook"
        errors = deliver([(f"https://{secure.address}/moved/{status}", message) for status in (307, 308)])
    assert plain.received == []
    assert errors == [REDIRECTED] * 2
