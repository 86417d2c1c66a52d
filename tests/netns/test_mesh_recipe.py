"""The recipe of docs/how-to/mesh.md, with a bridge in place of batman-adv."""

from __future__ import annotations

import compileall
from contextlib import ExitStack
from pathlib import Path

import pytest

from support.machine import ROOT
from support.mesh_recipe import story
from support.mesh_recipe.on_bridge import BridgedNode
from support.mesh_recipe.village import Village

pytestmark = [pytest.mark.netns, pytest.mark.slow]


def test_a_mesh_built_by_the_guide_keeps_its_devices_online(isolated: None, tmp_path: Path) -> None:
    compileall.compile_dir(ROOT / "src", quiet=1)  # the nodes cannot write there
    with ExitStack() as stack:
        story.play(Village(stack, tmp_path), BridgedNode)
