"""The recipe of docs/how-to/mesh.md, with a bridge in place of batman-adv."""

import compileall
from contextlib import ExitStack
from pathlib import Path

import pytest

from support import releases
from support.machine import ROOT
from support.mesh_recipe import story, uplinks
from support.mesh_recipe.steps import RECIPE
from support.mesh_recipe.village import Village

pytestmark = [pytest.mark.netns, pytest.mark.slow]


@pytest.fixture
def stack(isolated: None) -> ExitStack:
    compileall.compile_dir(ROOT / "src", quiet=1)  # the nodes cannot write there
    return ExitStack()  # the test enters it, so that the nodes print their logs after a failure


def test_a_mesh_built_by_the_guide_keeps_its_devices_online(stack: ExitStack, tmp_path: Path) -> None:
    releases.extract(releases.LATEST, tmp_path, (RECIPE,))
    with stack:
        story.play(Village(stack, tmp_path), release=tmp_path)


@pytest.mark.repetition
def test_an_upgraded_mesh_survives_the_failures_of_two_uplinks(stack: ExitStack, tmp_path: Path) -> None:
    with stack:
        uplinks.play(Village(stack, tmp_path))
