"""An export of reservations comes back whole, also after a spreadsheet program has saved it."""

import contextlib
import csv
import io
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.ctl.spreadsheet import read_reservations
from ddhcp.ctl.spreadsheet_export import write_leases, write_reservations
from ddhcp.settings.value_types import toml
from support.cluster import KEYED, PHONE, PRINTER, Cluster
from support.two_subnets import LAB, LAN, POLICY

TRICKY = (
    "'",
    "=",
    "-",
    "+",
    "@",
    ",",
    ";",
    "|",
    '"',
    " ",
    "#",
    "0",
    "7",
    "/",
    ".",
    "e",
    "May",
    "TRUE",
    "n/a",
    "ü",
    "\xa0",
)
PIECES = st.sampled_from(TRICKY) | st.characters(exclude_categories=("Cc", "Cs"))
LABELS = st.lists(PIECES, min_size=1, max_size=8).map("".join).map(str.strip).filter(bool)
NAMES = st.sampled_from(["nas", "none", "007", "3-4", "-x", "'a", "Pixel-8", "1e5"])
HOSTS = st.fixed_dictionaries(
    {"mac": st.integers(1, 3)},
    optional={
        "address": st.just(True),
        "name": LABELS,
        "hostname": NAMES,
        "called": st.lists(NAMES, min_size=1, max_size=2, unique=True),
        "boot-file": st.sampled_from(["a.efi", "=b", "'c"]),
    },
)


def through_excel(text: str, delimiter: str) -> bytes:
    """Open a file as Excel does, with numbers, dates and formulas, and save it as "CSV UTF-8"."""

    def shown(cell: str) -> str:
        with contextlib.suppress(ValueError):
            return str(float(cell))
        is_computed = re.match(r"[=+@-]|(?i:true)$|\d+[/-]\d+$|May \d+$|\d+ May$", cell)
        return "#VALUE!" if is_computed else cell

    opened = text.encode().decode("utf-8-sig" if text.startswith("\ufeff") else "latin-1")
    file = io.StringIO()
    csv.writer(file, delimiter=delimiter).writerows(map(shown, row) for row in csv.reader(io.StringIO(opened)))
    return file.getvalue().encode("utf-8-sig")


def configure(cluster: Cluster, *hosts: dict) -> list[dict]:
    tables = ("[[reservation]]\n" + "".join(f"{key} = {toml(value)}\n" for key, value in x.items()) for x in hosts)
    cluster.run(0, "config-apply", toml="\n".join((POLICY, *tables)), prune=True)
    return reservations(cluster)


def reservations(cluster: Cluster) -> list[dict]:
    return sorted(cluster.run(0, "reservations")["hosts"], key=lambda host: host["macs"])


def export(hosts: list[dict]) -> tuple[str, list[str]]:
    file = io.StringIO()
    omitted = write_reservations(file, hosts)
    return file.getvalue(), omitted


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    return Cluster(KEYED)


@pytest.mark.repetition
@given(st.lists(HOSTS, min_size=1, max_size=8), st.sampled_from([None, ",", ";"]))
def test_any_export_comes_back_whole(cluster, drawn, excels_delimiter):
    assert_comes_back(cluster, drawn, excels_delimiter)


def test_awkward_labels_and_names_come_back_through_excel(cluster):
    labels = ("'tis mine", "two  spaces " * 6 + "end", "007", "-", "Küche", "'=1", "a;-b", "May 5")
    named = {"mac": 1, "hostname": "none", "called": ["3-4"]}
    assert_comes_back(cluster, [named, *({"mac": 2, "name": each} for each in labels)], ";")


def assert_comes_back(cluster, drawn, excels_delimiter):
    hosts = []
    for number, each in enumerate(drawn):
        host = each | {"mac": [f"02:00:5e:10:{number:02x}:{n:02x}" for n in range(each["mac"])]}
        host |= {"address": f"10.0.3.{number + 1}"} if "address" in host else {}
        host |= {"called": [name + "0" * number * 4 for name in host["called"]]} if "called" in host else {}
        hosts.append(host)
    before = configure(cluster, *hosts)
    text, omitted = export(before)
    sheet = read_reservations(through_excel(text, excels_delimiter) if excels_delimiter else text.encode(), "f.csv")
    assert configure(cluster) == []
    cluster.run(0, "import-hosts", hosts=sheet.hosts)
    assert (reservations(cluster), omitted) == (before, [])
    assert not any(sheet.left_out().values())


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"lease-time": "1h", "broadcast": "always"}, "the broadcast, lease-time of hosts"),
        ({"client-id": "01:02:03", "remote-id": "01"}, "the client-id, remote-id of hosts"),
        ({"subnets": [LAN, LAB]}, "the subnets of hosts"),
        ({"subnets": [LAN], "address": "10.0.3.9"}, "the subnets of hosts"),
        ({"boot-url": "http://boot.example/"}, "the options6 of hosts"),
        ({"name": "a\tb", "called": "c,d", "hostname": "e" * 40 + "." + "f" * 40}, "the called, label, name of hosts"),
        ({"deny": True}, "hosts that are denied or have no MAC address"),
    ],
)
def test_what_a_csv_cannot_hold_is_named(cluster, fields, named):
    text, omitted = export(configure(cluster, {"mac": PRINTER, **fields}))
    assert omitted == [f"{named} ({fields.get('address', PRINTER.upper())})"]
    assert text.startswith("mac,address,name\r\n")


@pytest.mark.parametrize(
    ("mac", "name", "address"),
    [(PHONE, "", "10.0.3.7"), ("02:00:5e:10:00:71", "pixel", "10.0.3.7"), ("02:00:5e:10:00:71", "", "10.0.3.9")],
)
def test_an_export_of_leases_moves_no_reservation(cluster, mac, name, address):
    hosts = configure(cluster, {"mac": PHONE, "called": "Pixel", "address": "10.0.3.9"})
    leases = [(address, mac.upper(), name, "released"), ("10.0.3.8", PRINTER, "", "leased")]
    file = io.StringIO()
    write_leases(
        file, (dict(zip(("address", "mac", "hostname", "state"), x, strict=True), expires_in_s=0) for x in leases)
    )
    sheet = read_reservations(file.getvalue().encode(), "f.csv")
    assert sheet.is_of_leases
    sheet = sheet.without(hosts)
    assert ([host["address"] for host in sheet.hosts], sheet.ignored_rows) == (["10.0.3.8"], [2])


def test_the_label_of_a_device_without_a_reservation_is_named(cluster):
    hosts = configure(cluster, {"mac": PRINTER, "name": "Printer"})
    labels = {PRINTER.upper(): "Printer", PHONE.upper(): "TV, big", "02:00:5E:10:00:71": ""}
    omitted = write_reservations(io.StringIO(), hosts, labels=labels)
    assert omitted == [f"the labels of devices without a reservation ({PHONE.upper()})"]
