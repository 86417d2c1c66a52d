"""The queries that ``ddhcpctl check`` sends to the clients' DNS servers."""

from ipaddress import IPv4Interface
from unittest import mock

import pytest

from ddhcp.daemon.links import trial
from ddhcp.daemon.links.examination import Results


@pytest.mark.parametrize(("resolver", "source"), [("192.0.2.53", "10.0.0.7"), ("10.0.0.53", "")])
def test_only_a_resolver_beyond_the_clients_network_is_asked_from_among_the_clients(monkeypatch, resolver, source):
    query = mock.Mock()
    monkeypatch.setattr(trial, "Query", query)
    results = Results({}, {})
    trial._ask_resolver(resolver, IPv4Interface("10.0.0.7/17"), results, mock.Mock())
    assert query.call_args.kwargs["source"] == source
    assert results.asked_as_client == ({resolver} if source else set())
