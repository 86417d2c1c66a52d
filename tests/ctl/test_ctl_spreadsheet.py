"""CSV as spreadsheet programs save and open it."""

from __future__ import annotations

import csv
import io

import pytest

from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.spreadsheet import read_reservations, write

MAC, ADDRESS = "02:00:5e:10:00:01", "192.168.100.200"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize(
    "text",
    [
        f"mac,address,name\n{MAC},{ADDRESS},printer",
        f"Geräte, Büro;;\r\n;;\r\nName;IP-Adresse;MAC-Adresse\r\nprinter;{ADDRESS};02-00-5E-10-00-01\r\n;;\r\n",
        f'sep=;\n#;Host name;Notes;MAC Address;IP\n1;printer;"a; b,\nc";{MAC};{ADDRESS}\n',
        f"Device\tHostname\tIPv4 address\tHW address\rLaser Jet\tprinter\t{ADDRESS}\t0200.5e10.0001\r",
        f"Our devices\n{ADDRESS}, printer, 02005E100001\n# a comment\n",
        f'#TYPE x\n"IPAddress","ScopeId","ClientId","Name"\n"{ADDRESS}","192.168.100.0","{MAC}","printer"\n',
    ],
)
def test_common_layouts_are_read(text: str, encoding: str) -> None:
    (host,) = read_reservations(text.encode(encoding), "f.csv")
    assert (host["mac"], host["address"], host["name"]) == (MAC, ADDRESS, "printer")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"Title\n\nmac;ip\n2,00E+11;10.0.0.1\n{MAC};10.0.0.300", "row 4: .*MAC.*\n.*row 5: .*IPv4"),
        (f"02:00:5e,10.0.0.1\n{MAC},10.0.0.2", "row 1: .*MAC"),
        (f"{MAC},10.0.0.1\n02:00:5e:10:00:02,10.0.0.1", "row 2: .* also in row 1"),
        (f"mac,name\n{MAC},two words", "row 2: .*host name"),
        (f'mac,ip,notes\n{MAC},10.0.0.1,"open\n02:00:5e:10:00:02,10.0.0.2,', "row 2: .*quote"),
        ("PK\3\4", "save it as CSV"),
        ("", "no column"),
    ],
)
def test_bad_rows_are_named(text: str, message: str) -> None:
    with pytest.raises(CtlError, match=message):
        read_reservations(text.encode(), "f.csv")


@pytest.mark.parametrize("delimiter", ",;\t")
@pytest.mark.parametrize("name", ["=1+1", "+1", "-1", "@SUM(1)", " =1", "\t=1", "a\n=1", "a;=1", 'a,"=1'])
def test_exported_text_is_never_a_formula(name: str, delimiter: str) -> None:
    file = io.StringIO()
    write(file, ("mac", "name"), [(MAC, name)])
    _, row = csv.reader(file.getvalue().splitlines(), delimiter=delimiter)
    assert not any(cell.strip().startswith(tuple("=+-@")) for cell in row)
