"""The benchmarks of simulated meshes, at tiny sizes."""

import re
import sys
from pathlib import Path

import pytest

from bench import mesh_sizes, sections, visitors
from ddhcp.core.events import RetirePeer

pytestmark = pytest.mark.slow


def test_the_table_of_sizes_has_a_figure_in_every_cell() -> None:
    ours, classic = ({3: mesh_sizes.measure(kind, 3)} for kind in ("ours", "classic"))
    cells = re.findall(r" \| (.*) \|$", mesh_sizes.section(ours, classic), re.MULTILINE)[2:]
    assert len(cells) == 9
    assert all(0 < float(each.replace(",", "")) < 1e6 for cell in cells for each in cell.split(" / "))
    assert ours[3]["packets of CHALLENGE"]


def test_the_visitors_write_only_their_own_section(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    before = sections.FURTHER_RESULTS.read_text()
    page = tmp_path / "RESULTS.md"
    page.write_text(before)
    monkeypatch.setattr(sections, "FURTHER_RESULTS", page)
    monkeypatch.setattr(sys, "argv", ["visitors", "--visitors", "12", "--replaced", "1", "--write"])
    visitors.main()
    after = page.read_text()
    assert "\n| 12 | 1 | " in after
    assert sections.replace_section(after, "visitors", "") == sections.replace_section(before, "visitors", "")


def test_a_node_closes_its_channels_to_replaced_nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ddhcp.core.replication.lease_sync.FEW_CHANNELS", 0)
    mesh = visitors.VisitedMesh(tmp_path)
    channels = mesh.nodes[0]._components.channels
    first = set(mesh.addresses[1:])
    mesh.visit(24)
    assert {each.peer.address for each in channels.all()} == first
    for _ in range(3):
        former = mesh.addresses[-1]
        mesh.replace_node()
        mesh.feed(0, RetirePeer(former))
        mesh.run_for(3600)
        mesh.visit(24)
    assert {each.peer.address for each in channels.all()} & first == set(mesh.addresses[1:-1])
