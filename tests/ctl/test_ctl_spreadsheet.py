"""CSV as spreadsheet programs save and open it."""

from __future__ import annotations

import csv
import io

import pytest

from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.spreadsheet import MAX_ROWS, read_reservations, write, write_leases
from ddhcp.daemon.shared_config.records import MAX_ENTRIES

MAC, ADDRESS = "02:00:5e:10:00:01", "192.168.100.200"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize(
    "text",
    [
        f"mac,address,name\n{MAC},{ADDRESS},printer",
        f"Geräte, Büro;;\r\n;;\r\nName;IP-Adresse;MAC-Adresse\r\nprinter;{ADDRESS};02-00-5E-10-00-01\r\n;;\r\n",
        f'sep=;\n#;Host name;Notes;MAC Address;IP\n1;printer;"a; b,\nc";{MAC};{ADDRESS}\n',
        f"Device\tHostname\tIPv4 address\tHW address\rLaser Jet\tprinter\t{ADDRESS}\t0200.5e10.0001\r",
        f"Gerätename;MAC;IP\nprinter;{MAC};{ADDRESS}",
        f"Nom d'hôte;Adresse MAC;Adresse IP\nprinter;{MAC};{ADDRESS}",
        f"Our devices\n{ADDRESS}, printer, 02005E100001\n# a comment\n",
        f'#TYPE x\n"IPAddress","ScopeId","ClientId","Name"\n"{ADDRESS}","192.168.100.0","{MAC}","printer"\n',
    ],
)
def test_common_layouts_are_read(text: str, encoding: str) -> None:
    (host,) = read_reservations(text.encode(encoding), "f.csv").hosts
    assert (host["mac"], host["address"], host["name"]) == (MAC, ADDRESS, "printer")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"Title\n\nmac;ip\n2,00E+11;10.0.0.1\n{MAC};10.0.0.300", "row 4: .*MAC.*\n.*row 5: .*IPv4"),
        (f"02:00:5e,10.0.0.1\n{MAC},10.0.0.2", "row 1: .*MAC"),
        (f"{MAC},10.0.0.1\n02:00:5e:10:00:02,10.0.0.1", "row 2: .* also in row 1"),
        (f'mac,ip,notes\n{MAC},10.0.0.1,"open\n02:00:5e:10:00:02,10.0.0.2,', "row 2: .*quote"),
        (f"{MAC},nas\n02:00:5e:10:00:02,10.0.0.2,printer", "row 1: 'nas' is not an IPv4 address"),
        ("PK\3\4", "save it as CSV"),
        ("", "no column"),
    ],
)
def test_bad_rows_are_named(text: str, message: str) -> None:
    with pytest.raises(CtlError, match=message):
        read_reservations(text.encode(), "f.csv")


@pytest.mark.parametrize(
    ("text", "ignored"),
    [
        (f"Nazwa;MAC;IP;Empty\nprinter;{MAC};{ADDRESS};", ["Nazwa"]),
        (f"mac,ip,ip,name,Device\n{MAC},{ADDRESS},10.0.0.1,a,b,c", ["ip", "Device", "column 6"]),
        (f"{MAC},{ADDRESS}\n02:00:5e:10:00:02,10.0.0.2,printer,attic", ["column 4"]),
        (f"mac,ip,Subnet\n{MAC},{ADDRESS},255.255.255.0", ["Subnet"]),
        (f"mac,ip,name\n{MAC},{ADDRESS},printer", []),
    ],
)
def test_columns_that_are_left_out_are_named(text: str, ignored: list[str]) -> None:
    assert read_reservations(text.encode(), "f.csv").ignored_columns == ignored


@pytest.mark.parametrize(
    ("first", "second", "names", "ignored"),
    [
        ("10.0.0.1,nas", "10.0.0.2,24h", ["nas", ""], ["'24h' in row 2"]),
        ("10.0.0.1,nas", "10.0.0.2,1h30m", ["nas", ""], ["'1h30m' in row 2"]),
        ("10.0.0.1,nas", "10.0.0.2,2 days", ["nas", ""], ["'2 days' in row 2"]),
        ("10.0.0.1,infinite", "10.0.0.2,nas", ["", "nas"], ["'infinite' in row 1"]),
        ("10.0.0.1,nas", "10.0.0.2,3600", ["nas", ""], ["'3600' in row 2"]),
        ("10.0.0.1,nas", "10.0.0.2,set:red", ["nas", ""], ["'set:red' in row 2"]),
        ("10.0.0.1,12h", "10.0.0.2,45m", ["", ""], ["column 3"]),
        ("10.0.0.1,12h,nas", "10.0.0.2,1d,3d-printer", ["nas", "3d-printer"], ["column 3"]),
        ("10.0.0.1", "10.0.0.2,nas", ["", "nas"], []),
        (",tv", "10.0.0.2,nas", ["tv", "nas"], []),
    ],
)
def test_without_headings_every_row_counts(first: str, second: str, names: list[str], ignored: list[str]) -> None:
    sheet = read_reservations(f"{MAC},{first}\n02:00:5e:10:00:02,{second}".encode(), "f.csv")
    assert [host["name"] for host in sheet.hosts] == names
    assert sheet.hosts[1]["address"] == "10.0.0.2"
    assert sheet.ignored_columns == [each for each in ignored if each.startswith("column")]
    assert sheet.ignored_cells == [each for each in ignored if " in row " in each]


def numbered(*rows: str) -> bytes:
    """Return a file in which MAC stands for another MAC address in each row."""
    return "\n".join(row.replace("MAC", f"02:00:5e:10:00:{n:02x}") for n, row in enumerate(rows, 1)).encode()


@pytest.mark.parametrize(
    ("rows", "names"),
    [
        (("MAC,3d,Workshop", "MAC,nas,Cellar"), ["", "nas"]),
        (("MAC,12h,nas", "MAC,12h,tv", "MAC,radio"), ["nas", "tv", ""]),
        (("MAC,,nas", "MAC,12h,tv"), ["nas", "tv"]),
        (("MAC,,Workshop", "MAC,nas,Cellar"), ["", "nas"]),
        (("MAC,12h", "MAC,12h", "MAC,radio"), ["", "", "radio"]),
    ],
)
def test_no_single_row_decides_which_column_has_the_names(rows: tuple[str, ...], names: list[str]) -> None:
    assert [host["name"] for host in read_reservations(numbered(*rows), "f.csv").hosts] == names


@pytest.mark.parametrize(
    ("rows", "names"),
    [
        (("1,MAC,10.0.0.1", "2,MAC,10.0.0.2", "Total,,"), ["", ""]),
        (("1,MAC,nas", "2,MAC,tv", "Total,,"), ["nas", "tv"]),
        (("MAC,nas", "MAC,tv", ",,Router,10.0.0.1"), ["nas", "tv"]),
        (("MAC,nas", "MAC,tv", "Exported 2027-01-03"), ["nas", "tv"]),
        (("MAC,10.0.0.1", "MAC,10.0.0.2", "Exported,2027-01-04"), ["", ""]),
        (("MAC,10.0.0.1", "MAC,10.0.0.2", "04.01.2027,2027-01-04T10:00:00Z"), ["", ""]),
        (("MAC,nas", "MAC,tv", "2026-12-04 09:00"), ["nas", "tv"]),
        (("MAC,nas", "MAC,tv", "Exported,2026-12-04 09:00"), ["nas", "tv"]),
        (("MAC,nas", "MAC,tv", "As of 04.12.2026"), ["nas", "tv"]),
        (("MAC,nas", "MAC,tv", "2026. 12. 04."), ["nas", "tv"]),
        (("MAC,nas", "MAC,tv", "04 Dec 2026,Page 1 of 1"), ["nas", "tv"]),
        (("name,mac", "nas,MAC", "Total,1"), ["nas"]),
        (("mac,client-id,name", "MAC,,nas", "Total"), ["nas"]),
    ],
)
def test_a_footer_is_left_out_and_named(rows: tuple[str, ...], names: list[str]) -> None:
    sheet = read_reservations(numbered(*rows), "f.csv")
    assert ([host["name"] for host in sheet.hosts], sheet.ignored_rows) == (names, ["3"])


@pytest.mark.parametrize(
    "rows",
    [
        ("MAC,10.0.0.1,nas", "02:00:5e,,tv"),
        ("MAC,nas", "02 00 5e 10 00,tv"),
        ("MAC,nas", "O2 00 5e 10 00 02,tv"),
        ("MAC,nas", "0200 5e10 000,tv"),
        ("MAC,nas", "aa:bb:cc:dd:ee,tv"),
        ("MAC,nas", "AABBCCDDEEF,tv"),
        ("MAC,nas", "02:00:5e:10:00 (old),tv"),
        ("MAC,10.0.0.1,nas", "2026-12-04 09:00,10.0.0.2,tv"),
        ("MAC,10.0.0.1,nas", "unknown,10.0.12,tv"),
        ("MAC,10.0.0.1,nas", "unknown,10.0.0.2,tv"),
        ("MAC,10.0.0.1,nas", "unknown,10.0.0,tv"),
        ("MAC,10.0.0.1,nas", "unknown,,tv", "MAC,,radio"),
        ("MAC,10.0.0.1,nas", "tv,,MAC"),
        ("mac,name", "unknown,tv"),
    ],
)
def test_a_device_with_a_bad_mac_address_is_no_footer(rows: tuple[str, ...]) -> None:
    with pytest.raises(CtlError, match=r"row 2: .* is not a MAC address"):
        read_reservations(numbered(*rows), "f.csv")


@pytest.mark.parametrize("text", ["02:00:5e:10:00", "O2:00:5e:10:00:01", "02 00 5e 10 00", "02005E10000"])
@pytest.mark.parametrize("row", ["printer,{}", "{},printer", "{}"])
def test_a_device_with_a_bad_mac_address_is_no_heading(row: str, text: str) -> None:
    with pytest.raises(CtlError, match=r"^f.csv: row 2: .* is not a MAC address"):
        read_reservations(numbered("Our devices", row.format(text), row.format("MAC")), "f.csv")


@pytest.mark.parametrize(
    ("top", "named"),
    [
        ("Our devices", []),
        ("12.04.26 09:00", []),
        ("10.10.10.10/24", ["1"]),
        ("#02:00:5e:10:00,,old", ["1"]),
        ("VLAN10", ["1"]),
        ("Dec2026", ["1"]),
        ("MAC-cím,IPv4-cím,Név", ["1"]),
        ("1122334455,,printer", ["1"]),
        ("mac,IPv4Address,name", []),
    ],
)
def test_a_title_refuses_no_file_and_is_named_if_it_may_be_a_device(top: str, named: list[str]) -> None:
    sheet = read_reservations(f"{top}\n{MAC},{ADDRESS},nas".encode(), "f.csv")
    assert ([host["name"] for host in sheet.hosts], sheet.ignored_rows) == (["nas"], named)


@pytest.mark.parametrize("digits", ["202701041620", "20270104-1620", "2027-01-04-16-20"])
@pytest.mark.parametrize("mac", ["02005e100016", "02:00:00:10:00:16", "0200.0010.0016", "020000-100016"])
def test_a_column_spelt_as_mac_addresses_wins_over_one_of_digits(digits: str, mac: str) -> None:
    sheet = read_reservations(f"{digits},n22,{mac},{ADDRESS}".encode(), "f.csv")
    assert (sheet.hosts[0]["mac"][-8:], sheet.hosts[0]["name"]) == ("10:00:16", "n22")
    assert sheet.ignored_columns == ["column 1"]


def test_one_mac_address_without_letters_does_not_disqualify_its_column() -> None:
    sheet = read_reservations(numbered("020000100016,nas,MAC", "02005e100017,tv,MAC"), "f.csv")
    assert [host["mac"] for host in sheet.hosts] == ["02:00:00:10:00:16", "02:00:5e:10:00:17"]


@pytest.mark.parametrize(
    ("rows", "cells"),
    [
        (("MAC,10.0.0.1,nas,12h", "MAC,,tv,10.0.0.2"), ["'10.0.0.2' in row 2"]),
        (("MAC,10.0.0.1,nas", "MAC,10.0.0.2,tv,[::5]"), ["'[::5]' in row 2"]),
        (("MAC,nas,ignore", "MAC,tv,Ignore"), ["'ignore' in row 1", "'Ignore' in row 2"]),
        (("MAC,10.0.0.1,nas", "MAC,10.0.0.2,ignore"), ["'ignore' in row 2"]),
        (("mac,ip,notes", "MAC,10.0.0.1,old", "MAC,,10.0.0.2"), ["'10.0.0.2' in row 3"]),
        (("mac,ip,mask", "MAC,10.0.0.1,255.0.0.0", "MAC,,255.0.0.0", "Total"), []),
    ],
)
def test_an_unused_address_or_ignore_is_named_with_its_row(rows: tuple[str, ...], cells: list[str]) -> None:
    assert read_reservations(numbered(*rows), "f.csv").ignored_cells == cells


@pytest.mark.parametrize(
    "time", ["2026-12-04 09:00", "04.12.2026 09.00", "04.12.26 09:00:00", "4 Dec 2026 09:00", "09:00 04.12.2026"]
)
@pytest.mark.parametrize("rows", ["{0},MAC,nas", "Exported,{0}\nname,mac\nnas,MAC", 'MAC,nas,"seen\n{0}"'])
def test_a_time_with_twelve_digits_is_neither_mac_address_nor_name(rows: str, time: str) -> None:
    sheet = read_reservations(numbered(rows.format(time)), "f.csv")
    assert [(host["mac"], host["name"]) for host in sheet.hosts] == [(MAC, "nas")]
    assert sheet.ignored_rows == []


@pytest.mark.parametrize(
    "text", ["20-26-12-04-09-00", "20 26 12 04 09 00", "20:26:12 04:09:00", "2026.1204.0900", "202612040900"]
)
def test_a_mac_address_without_letters_is_no_time(text: str) -> None:
    (host,) = read_reservations(f"nas,{text}".encode(), "f.csv").hosts
    assert host["mac"] == "20:26:12:04:09:00"


def test_a_heading_makes_any_word_a_name() -> None:
    (host,) = read_reservations(f"mac,name\n{MAC},3d".encode(), "f.csv").hosts
    assert host["name"] == "3d"


@pytest.mark.parametrize("name", ["Living room TV", "Ann's iPad", "Bürodrucker", "'90s radio", "=1 + 1", "a; -b"])
def test_an_exported_name_that_is_no_host_name_returns_as_the_label(name: str) -> None:
    file = io.StringIO()
    write_leases(file, [{"address": ADDRESS, "mac": MAC, "hostname": name, "state": "leased", "expires_in_s": 9}])
    (host,) = read_reservations(file.getvalue().encode(), "f.csv").hosts
    assert (host["name"], host["label"]) == ("", name)


def test_an_export_of_leases_gives_each_device_its_present_address() -> None:
    other, file = "02:00:5e:10:00:02", io.StringIO()
    leases = [(1, MAC, "expired"), (2, MAC, "leased"), (3, MAC, "declined"), (4, other, "released")]
    write_leases(file, ({"address": f"10.0.0.{n}", "mac": x, "state": y, "expires_in_s": 0} for n, x, y in leases))
    hosts = read_reservations(file.getvalue().encode(), "f.csv").hosts
    assert [(host["mac"], host["address"]) for host in hosts] == [(MAC, "10.0.0.2"), (other, "10.0.0.4")]


def test_an_export_keeps_joiners_but_no_control_characters() -> None:
    file = io.StringIO()
    write(file, ("label",), [("a\u200cb\x1b",)])
    assert file.getvalue().split() == ["label", "a\u200cb?"]


def test_too_many_rows_are_refused_before_they_are_checked() -> None:
    assert MAX_ROWS == MAX_ENTRIES
    with pytest.raises(CtlError, match=r"^f\.csv has 100,000 rows; the limit is 32,768$"):
        read_reservations(b"mac,ip\n" + b"bad,row\n" * 100_000, "f.csv")


@pytest.mark.parametrize("delimiter", ",;\t")
@pytest.mark.parametrize("name", ["=1+1", "+1", "-1", "@SUM(1)", " =1", "\t=1", "a\n=1", "a;=1", 'a,"=1'])
def test_exported_text_is_never_a_formula(name: str, delimiter: str) -> None:
    file = io.StringIO()
    write(file, ("mac", "name"), [(MAC, name)])
    _, row = csv.reader(file.getvalue().splitlines(), delimiter=delimiter)
    assert not any(cell.strip().startswith(tuple("=+-@")) for cell in row)


@pytest.mark.parametrize("name", ["*", "N/A", "#N/A", "-", "--", "\u2014", "?", "(none)", "Unknown"])
def test_a_placeholder_is_neither_host_name_nor_label(name: str) -> None:
    (host,) = read_reservations(f"mac,ip,name\n{MAC},{ADDRESS},{name}".encode(), "f.csv").hosts
    assert (host["name"], host.get("label")) == ("", None)


@pytest.mark.parametrize(
    ("text", "identifiers"),
    [
        ("ClientId\n00-00-00-07-00-02-ab-11", {"mac": "id:ff:00:00:00:07:00:02:ab:11"}),
        ("client_id,hwaddr\n0:1:2:3:4:5:6,", {"mac": "id:00:01:02:03:04:05:06"}),
        (f"client_id,hwaddr\n01:{MAC},", {"mac": MAC}),
        (f'client_id,hwaddr\n,"{MAC}, 02-00-5E-10-00-02"', {"mac": MAC, "also": ["02:00:5e:10:00:02"]}),
    ],
)
def test_client_identifiers_and_further_mac_addresses(text: str, identifiers: dict[str, object]) -> None:
    (host,) = read_reservations(text.encode(), "f.csv").hosts
    assert host == {"address": "", "name": "", "place": "row 2", **identifiers}


def test_a_last_device_without_a_mac_address_is_no_footer() -> None:
    assert len(read_reservations(numbered("mac,client-id", "MAC,", ",0:1:2:3:4:5:6"), "f.csv").hosts) == 2


def test_no_row_is_dropped_without_a_word() -> None:
    text = f"Title\nroom,mac,ip\nFirst floor,,\n#hall,{MAC},10.0.0.1\n# a remark\nhall,{MAC},10.0.0.2"
    assert read_reservations(text.encode(), "f.csv").ignored_rows == ["3", "4"]
    with pytest.raises(CtlError, match="row 2: the MAC address is not in its column"):
        read_reservations(f"Columns: ADDRESS, MAC-ADDRESS\n0  10.0.0.1  {MAC}".encode(), "f.csv")
