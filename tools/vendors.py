"""Generate src/ddhcp/control_protocol/vendors.txt from oui.csv in Debian's ieee-data package.

Usage: python tools/vendors.py /usr/share/ieee-data/oui.csv
"""

import csv
import re
import sys
from pathlib import Path

TARGET = Path(__file__).resolve().parent.parent / "src" / "ddhcp" / "control_protocol" / "vendors.txt"
MAX_NAME_LENGTH = 24  # characters per vendor name
# Legal forms and generic words, which are stripped.
_COMPANY_SUFFIX = re.compile(
    r"[\s,.(]+(inc|incorporated|corp|corporation|company|co|ltd|limited|llc|l\.l\.c|gmbh|ag|kg|s\.?a|s\.?p\.?a|s\.?r\.?l"
    r"|s\.?a\.?s|b\.?v|n\.?v|a/?s|ab|oy|plc|pty|pte|technolog(y|ies)|electronics?|foundation|international|systems?|(co|pte|pty)\W*ltd)"
    r"[\s,.)]*$",
    re.IGNORECASE,
)


def short(name: str) -> str:
    """Shorten a company name for display."""
    name = " ".join(name.encode("ascii", "ignore").decode().split())
    while (shorter := _COMPANY_SUFFIX.sub("", name)) != name and len(shorter) > 1:
        name = shorter
    return name[:MAX_NAME_LENGTH].strip(" ,.(")


def main(source: str) -> None:
    """Write the vendor table."""
    with open(source, newline="", encoding="utf-8") as file:
        vendors = {row["Assignment"].upper(): short(row["Organization Name"]) for row in csv.DictReader(file)}
    lines = (f"{prefix}{name}" for prefix, name in sorted(vendors.items()) if name and name != "Private")
    TARGET.write_text("\n" + "\n".join(lines) + "\n")


if __name__ == "__main__":
    main(sys.argv[1])
