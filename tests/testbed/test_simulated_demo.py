"""Where the system refuses namespaces, the demo says so and runs in a virtual swarm."""

import errno
import re
from unittest import mock

import pytest

from ddhcp.testbed import kernel
from ddhcp.testbed.main import main
from ddhcp.testbed.simulated_demo import SimulatedDemo


@pytest.fixture(autouse=True)
def _no_namespaces(monkeypatch: pytest.MonkeyPatch) -> None:
    refusal = OSError(errno.EPERM, "Operation not permitted")
    monkeypatch.setattr(kernel, "isolate", mock.Mock(side_effect=refusal))


def test_a_simulated_client_keeps_its_address(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["demo"]) == 0
    text = " ".join(capsys.readouterr().out.split())
    assert "refuses network namespaces (Operation not permitted)" in text
    assert kernel.namespace_remedy() in text
    assert text.endswith("a mesh to play with, and its dashboard.")
    assert re.search(r"has (10\S+) .* still has \1 Simulated: Node 0.* killed.* still has \1 The simulated demo", text)


def test_an_unanswered_client_fails_the_demo(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(SimulatedDemo, "_kill", lambda demo, realm: demo._mesh.stopped.add(2))
    assert main(["demo"]) == 1
    assert "node 2 did not renew" in capsys.readouterr().out
