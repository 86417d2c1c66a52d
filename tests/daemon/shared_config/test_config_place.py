"""Where a server keeps the shared configuration."""

import pytest

from ddhcp.daemon.shared_config.records import EMPTY
from ddhcp.daemon.shared_config.storage import config_file
from ddhcp.settings import parse


@pytest.mark.parametrize(
    ("line", "store", "written"),
    [
        ('store.path = "memory"', None, "flash"),
        ("", "default", "flash"),
        ('store.path = "/placed"', "placed", "placed.config"),
    ],
)
def test_the_file_on_flash_is_used_unless_the_operator_has_placed_the_store(line, store, written, tmp_path):
    local = parse(f'{line}\nstore.config-path = "{tmp_path}/flash"'.encode(), "node.toml")
    config_file(local, store and tmp_path / store).save(EMPTY)
    assert [each.name for each in tmp_path.iterdir()] == [written]
