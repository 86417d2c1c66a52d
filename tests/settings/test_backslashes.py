"""A path with backslashes is never garbled by the escapes of TOML 1.1."""

import pytest

from ddhcp.console.errors import SettingsError
from ddhcp.settings import parse
from ddhcp.settings.toml_syntax import parse_toml


@pytest.mark.parametrize("value", [r'"boot\x64\bootmgfw.efi"', r'"\efi\boot\bootx64.efi"', r'"""\\\efi"""'])
def test_the_new_escapes_are_refused_with_the_cure(value):
    with pytest.raises(SettingsError, match=r"^f:2: .*write text with a backslash in single quotes$"):
        parse(f"[dhcp]\nboot-file = {value}\n".encode(), "f")


@pytest.mark.parametrize("value", [r"'efi\x64'", r'"efi\\x64"', r"""'efi\x64' # or "\efi" """])
def test_other_backslashes_are_read_as_before(value):
    assert parse_toml(f"path = {value}") == {"path": r"efi\x64"}
