"""The real dhcpd, dnsmasq and Kea make the same offers as ddhcp with the imported configuration.

DDHCP_IMPORT_SEEDS sets the number of generated configurations per server.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from random import Random

import generated
import pytest
from imported import Imported, Probe, readable
from old_servers import Lab, differences

from support.repetitions import repeated_after

pytestmark = [pytest.mark.netns, pytest.mark.slow]
DENIED = "is served even if"


@pytest.fixture(scope="module")
def lab(isolated: None) -> Iterator[Lab]:
    made = Lab(*generated.ADDRESSES)
    yield made
    made.close()


def is_reported(result: Imported, cause: str) -> bool:
    return any(cause in note for note in result.notes)


def has_host_note(probe: Probe, result: Imported, cause: str) -> bool:
    locations = {host.location for host in result.model.hosts if bytes.fromhex(probe.mac.replace(":", "")) in host.macs}
    return any(note.location in locations and cause in note.cause for note in result.model.notes)


@pytest.mark.parametrize("seed", repeated_after(1, range(int(os.environ.get("DDHCP_IMPORT_SEEDS", "6")))))
@pytest.mark.parametrize("server", ["dhcpd", "dnsmasq", "kea"])
def test_no_unreported_difference(lab: Lab, tmp_path: Path, server: str, seed: int) -> None:
    """A note excuses only the difference that it describes."""
    rng = Random(seed)
    result = Imported(tmp_path, {"old.conf": getattr(generated, server)(rng)}, *generated.ADDRESSES)
    (tmp_path / "ddhcp.toml").write_text(result.text)
    probes = generated.probes(rng)
    ours = [result.offer(probe) for probe in probes]
    expected = [
        bool(offer) and not has_host_note(probe, result, DENIED) for probe, offer in zip(probes, ours, strict=True)
    ]
    with lab.running(server, tmp_path / "old.conf"):
        theirs = lab.offers(probes, expected)
    for probe, old, new in zip(probes, theirs, ours, strict=True):
        found = {} if old is None and has_host_note(probe, result, DENIED) else differences(probe, old, new, result)
        if readable(old).get("address", "").startswith("10.3.") and has_host_note(
            probe, result, "whole shared network"
        ):
            continue
        if is_reported(result, f"{readable(old).get('address')}: ddhcp does not lease the address of a router"):
            continue
        if probe.message(0).giaddr and is_reported(result, f"{generated.NETS[2]}.0/24: dnsmasq named itself"):
            found = {key: each for key, each in found.items() if key not in ("routers", "dns-servers", "next-server")}
        assert not found, f"{probe}: {found}"
