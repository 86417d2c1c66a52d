"""CSV as spreadsheet programs save and open it."""

import csv
import io

import pytest

from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.spreadsheet import read_reservations
from ddhcp.ctl.spreadsheet_columns import MAX_ROWS
from ddhcp.ctl.spreadsheet_export import write_leases
from ddhcp.daemon.shared_config.records import MAX_ENTRIES

MAC, ADDRESS = "02:00:5e:10:00:01", "192.168.100.200"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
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
        f"Access,Client Name,Client IP address,IP Method,Clients MAC Address\nAllow,printer,{ADDRESS},Auto,{MAC}",
        f"Room,Hostname,Old IP,IP address,Wi-Fi MAC,MAC vendor\nHall,printer,10.0.0.1,{ADDRESS},{MAC},Acme",
        f"MAC and IP addresses\nRouter,02:00:5e:10:00:09\nName,Address (MAC),Address\nprinter,{MAC},{ADDRESS}",
        f"MAC addresses\n{MAC}|{ADDRESS}|printer",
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
        (f"{MAC},10.0.0.1\n02:00:5e:10:00:02,10.0.0.1", "row 2: .* also in row 1"),
        (f'mac,ip,notes\n{MAC},10.0.0.1,"open\n02:00:5e:10:00:02,10.0.0.2,', "row 2: .*quote"),
        (f"LAN MAC,WLAN MAC\n{MAC},02:00:5e:10:00:02", "'LAN MAC' and 'WLAN MAC' both fit; .* heading 'mac'"),
        (f"mac,Old IP,New IP\n{MAC},10.0.0.1,10.0.0.2", "'Old IP' and 'New IP' both fit; .* heading 'address'"),
        (f"mac,Cím\n{MAC},10.0.0.1", "'Cím' holds IP addresses; give it the heading 'address'"),
        (f"Columns: ADDRESS, MAC-ADDRESS\n0  10.0.0.1  {MAC}", "row 2: the MAC address is not in its column"),
        (f"mac,name\n{MAC},nas\ntv,02:00:5e:10:00:02", "row 3: the MAC address is not in its column"),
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
        (f"mac,ip,Old IP,name,Device\n{MAC},{ADDRESS},10.0.0.1,a,b,c", ["Old IP", "Device", "column 6"]),
        (f"mac,IP method,client-id\n{MAC},manual,1:2:3:4:5:6:7", ["IP method", "client-id"]),
        (f"mac,ip,Subnet\n{MAC},{ADDRESS},255.255.255.0", ["Subnet"]),
        (f"mac,ip,name\n{MAC},{ADDRESS},printer", []),
    ],
)
def test_columns_that_are_left_out_are_named(text: str, ignored: list[str]) -> None:
    assert read_reservations(text.encode(), "f.csv").ignored_columns == ignored


def test_a_file_in_another_encoding_gets_the_cure() -> None:
    with pytest.raises(CtlError, match=r'^f\.csv:2: this is not UTF-8 text; .*"CSV UTF-8"'):
        read_reservations(f"mac,label\n{MAC},Łazienka".encode("cp1250"), "f.csv")


def numbered(*rows: str) -> bytes:
    """Return a file in which MAC stands for another MAC address in each row."""
    return "\n".join(row.replace("MAC", f"02:00:5e:10:00:{n:02x}") for n, row in enumerate(rows, 1)).encode()


@pytest.mark.parametrize(
    ("rows", "headings"),
    [
        (("MAC,10.0.0.1,nas,12h",), "mac,address,name,unused"),
        (("MAC;Kitchen;radio",), "mac;name;unused"),
        (("10.0.0.1,10.0.0.2,MAC",), "address,unused,mac"),
        (("MAC,nas", "MAC,10.0.0.2,printer"), "mac,address,unused"),
        (("MAC,nas", "MAC,ignore"), "mac,name"),
        (("202701041620,MAC",), "mac,unused"),
        (("Helyiség,Azonosító", "Kitchen,MAC"), "name,mac"),
    ],
)
def test_without_headings_a_doubtful_column_gets_the_row_to_add(rows: tuple[str, ...], headings: str) -> None:
    with pytest.raises(CtlError, match=f"add a first row such as: {headings}$"):
        read_reservations(numbered(*rows), "f.csv")


def test_without_headings_cells_may_be_empty() -> None:
    sheet = read_reservations(numbered("# ours, and more", "MAC,-,tv", "MAC,10.0.0.2", "MAC,,n/a"), "f.csv")
    assert [(host["address"], host["name"]) for host in sheet.hosts] == [("", "tv"), ("10.0.0.2", ""), ("", "")]


@pytest.mark.parametrize(
    "row",
    [
        "First floor", "Mac lab,,2", "Total,,2", ",10.0.0.9,", "-,10.0.0.9,-", "free,10.0.0.9", "mac,ip,name",
        "Exported,2026-12-04 09:00", "2026-12-04 09:00", "04.12.26 09:00:00", "Dec2026", "10.10.10.10/24", "#MAC,,old",
    ],
)  # fmt: skip
@pytest.mark.parametrize("position", [0, 1, 2])
def test_a_row_that_reserves_nothing_is_left_out_and_named(row: str, position: int) -> None:
    rows = ["MAC,10.0.0.1,nas", "MAC,10.0.0.2,tv"]
    rows.insert(position, row)
    sheet = read_reservations(numbered("mac,ip,name", *rows), "f.csv")
    assert ([host["name"] for host in sheet.hosts], sheet.ignored_rows) == (["nas", "tv"], [position + 2])


@pytest.mark.parametrize(
    "row",
    [
        "02:00:5e", "02 00 5e 10 00", "O2 00 5e 10 00 02", "0200 5e10 000", "aa:bb:cc:dd:ee", "AABBCCDDEEF",
        "2:0:5e:10:0", "02:00:5e:10:00 (old)", "was 02:00:5e:10:00:09", "20000100016,10.0.0.2",
    ],
)  # fmt: skip
def test_a_device_with_a_bad_mac_address_is_an_error(row: str) -> None:
    with pytest.raises(CtlError, match=r"row 3: .* is not a MAC address"):
        read_reservations(numbered("mac,ip", "MAC,10.0.0.1", row), "f.csv")


def test_a_title_is_named_only_if_it_has_a_mac_address() -> None:
    assert read_reservations(numbered("Our devices", "Router,MAC", "name,mac", "nas,MAC"), "f.csv").ignored_rows == [2]


def test_a_name_that_is_neither_host_name_nor_label_is_named() -> None:
    sheet = read_reservations(f"mac,name,label\n{MAC},Ann's iPad,'tis mine".encode(), "f.csv")
    assert (sheet.hosts[0]["label"], sheet.ignored_cells) == ("'tis mine", ['"Ann\'s iPad" in row 2'])


@pytest.mark.parametrize(
    "text", ["20-26-12-04-09-00", "20 26 12 04 09 00", "20:26:12 04:09:00", "2026.1204.0900", "202612040900"]
)
def test_a_mac_address_without_letters_is_no_time(text: str) -> None:
    (host,) = read_reservations(f"nas,{text}".encode(), "f.csv").hosts
    assert host["mac"] == "20:26:12:04:09:00"


def test_the_column_of_mac_addresses_is_no_other_field() -> None:
    (host,) = read_reservations(f"Address (MAC),Name\n{MAC},nas".encode(), "f.csv").hosts
    assert (host["mac"], host["address"]) == (MAC, "")


def test_a_numbered_row_is_no_comment() -> None:
    assert len(read_reservations(f"No,mac\n#12,{MAC}".encode(), "f.csv").hosts) == 1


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


def exported_name(name: str) -> str:
    file = io.StringIO()
    write_leases(file, [{"address": ADDRESS, "mac": MAC, "hostname": name, "state": "leased", "expires_in_s": 9}])
    return file.getvalue()


def test_an_export_keeps_joiners_but_no_control_characters() -> None:
    assert ",a\u200cb??," in exported_name("a\u200cb\x1b\u202e")


def test_too_many_rows_are_refused_before_they_are_checked() -> None:
    assert MAX_ROWS == MAX_ENTRIES
    with pytest.raises(CtlError, match=r"^f\.csv: it has more than 32,768 rows"):
        read_reservations(b"mac,ip\n" + b"bad,row\n" * 100_000, "f.csv")


@pytest.mark.parametrize("delimiter", ",;\t")
@pytest.mark.parametrize("name", ["=1+1", "+1", "-1", "@SUM(1)", " =1", "\t=1", "a\n=1", "a;=1", 'a,"=1'])
def test_exported_text_is_never_a_formula(name: str, delimiter: str) -> None:
    _, row = csv.reader(exported_name(name).splitlines(), delimiter=delimiter)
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


@pytest.mark.parametrize("cell", ["02:00:5e:10:03:0", "02-00-5E-10-03-A", f"{MAC} 02:00:5e:10:03:0", "ac:de:48:10:22:"])
def test_a_mac_address_that_may_be_cut_off_is_refused(cell):
    with pytest.raises(CtlError, match=r"row 2: .* may be cut off; write its last byte with two digits"):
        read_reservations(f"mac,address\n{cell},{ADDRESS}".encode(), "f.csv")


@pytest.mark.parametrize(("cell", "sent"), [("2:0:5e:10:3:0", "02:00:5e:10:03:00"), ("02:0:5e:10:3:00",) * 2])
def test_a_mac_address_may_lack_all_leading_zeros_and_the_daemon_judges_a_mixture(cell, sent):
    (host,) = read_reservations(f"mac,address\n{cell},{ADDRESS}".encode(), "f.csv").hosts
    assert host["mac"] == sent
