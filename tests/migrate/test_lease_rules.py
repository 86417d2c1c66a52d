"""Which lease of an old server's files counts, whose it is, and when it ends."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from imported import NOW, read_model

KEA_HEADER = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state\n"
END = int(NOW) + 600  # 2027-01-15 08:10:00 UTC


@pytest.fixture(autouse=True)
def _five_hours_west_of_utc() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "EST5")
        time.tzset()
        yield
    time.tzset()


def test_the_times_of_isc_dhcpd_are_utc(tmp_path: Path) -> None:
    text = "lease 10.1.0.10 {\n ends 5 2027/01/15 08:10:00;\n hardware ethernet 02:00:5e:00:00:01;\n}\n"
    model, _, _ = read_model(tmp_path, {"dhcpd.leases": text})
    assert [lease.ends_at for lease in model.leases.values()] == [END]


@pytest.mark.parametrize("ends", [(".2", ".1"), (".1", ""), (".2", ""), (".1", ".completed"), (".completed", "")])
def test_the_newer_of_keas_files_wins(tmp_path: Path, ends: tuple[str, str]) -> None:
    current = tmp_path / "leases.csv"
    current.write_text(KEA_HEADER)
    for end, name in zip(ends, ("older", "newer"), strict=True):
        Path(f"{current}{end}").write_text(f"{KEA_HEADER}10.1.0.10,02:00:5e:00:00:01,,3600,{END},1,0,0,{name},0\n")
    model, _, _ = read_model(tmp_path, {current.name: current.read_text()})
    assert [lease.hostname for lease in model.leases.values()] == [b"newer"]
