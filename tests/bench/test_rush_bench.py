"""The cgroups of a rush, its command line, and how many rushes run side by side."""

import threading
from dataclasses import replace

import pytest
from bench.cpu_share import hierarchy, make_group
from bench.rush import arguments, parse
from bench.rushes import measure
from bench.scenarios import RUSHES


def files_of(group):
    return {path.name: path.read_text() for path in group.iterdir()}


def test_a_quota_by_cgroups_of_version_1(tmp_path):
    expected = {"cpu.cfs_period_us": "40000", "cpu.cfs_quota_us": "5000", "cpu.shares": "20480"}
    assert files_of(make_group(tmp_path, 0.125)) == expected


def test_a_quota_by_cgroups_of_version_2(tmp_path):
    (tmp_path / "cgroup.controllers").write_text("cpuset cpu io\n")
    assert files_of(make_group(tmp_path, 0.125)) == {"cpu.max": "5000 40000", "cpu.weight": "2000"}
    assert (tmp_path / "cgroup.subtree_control").read_text() == "+cpu"


def test_the_hierarchy_is_the_one_with_the_cpu_controller(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    mounts, controllers = tmp_path / "mounts", tmp_path / "cgroup.controllers"
    others = "cgroup /set cgroup rw,cpuset 0 0\ncgroup2 . cgroup2 rw 0 0\n"
    controllers.write_text("cpuset memory\n")
    mounts.write_text(f"{others}cgroup /one cgroup rw,cpu,cpuacct 0 0\n")
    assert str(hierarchy(mounts)) == "/one"
    mounts.write_text(others)
    with pytest.raises(FileNotFoundError, match="cpu controller"):
        hierarchy(mounts)
    controllers.write_text("cpuset cpu\n")
    assert str(hierarchy(mounts)) == "."


def test_the_command_line_can_say_every_rush():
    rushes = [*RUSHES.values(), replace(RUSHES["kea"], is_ipv6=True, is_on_disk=True, devices=7, share=1, limit_s=9)]
    assert [parse(arguments(rush)) for rush in rushes] == rushes


def test_rushes_run_side_by_side_as_far_as_there_is_room():
    together, ended = threading.Barrier(2, timeout=60), []

    def run(rush):
        seen = len(ended)
        if rush.servers == 1:
            together.wait()
        ended.append(rush)
        return seen

    rushes = {name: RUSHES[name] for name in ("kea", "ddhcp", "kea-pair")}
    assert measure(rushes, 2, run) == {"kea": 0, "ddhcp": 0, "kea-pair": 2}
