"""Write rules for the core's shared tables: every layer may read them, but each has one writer."""

import ast
import re
from pathlib import Path

import pytest

pytestmark = pytest.mark.always_quick

CORE = Path(__file__).resolve().parent.parent / "src" / "ddhcp" / "core"

# A table's variable name, its methods that change it, and the one layer outside state/ that may call them.
METHODS = [
    ("leases", "offer withdraw_offer bind forget end keep extend remember set_version pop_expired", "bindings"),
    ("leases", "extend_quarantine note_alive mark_for_probe mark_block_for_probe clear_probe_mark", "bindings"),
    ("leases", "replan exclude end_exclusion begin_restoring restore end_restoring", "bindings"),
    ("table", "apply set_owner enter_claim set_expiry pop_timed_out grow mark_blocked", "ownership"),
    ("peers", "note_message note_claim note_missing mark_identified assume_active", "membership"),
    ("peers", "set_home set_partner set_confirmed set_name", "membership"),
    # The lease table indexes addresses by block, so it mirrors each block's ownership and replica set.
    ("leases", "set_own", "ownership"),
    ("leases", "set_open", "authority"),
    ("leases", "mark_sent", "replication"),
    ("leases", "add_block drop_block set_founder close_proposals", "state"),
]
# The usual variable name of a table's rows, and the one layer that may assign to their fields.
ROWS = {"lease": "bindings", "holder": "bindings", "block": "ownership", "peer": "membership", "replicas": "state"}
# A partner's state machine, whose fields only ``authority/`` writes.
PARTNER_FIELDS = (
    "has_handed_over is_stopping is_unconfirmed gone_at beacon_at in_contact_since in_step_at beacon_rank "
    "known_terms deaf_since idle_since takeover_rank takeover_told_at alone_at back_at"
)
FIELDS = {("peer", "order"): "classic.py"} | {("peer", name): "authority" for name in PARTNER_FIELDS.split()}
WRITERS = {(table, method): writer for table, methods, writer in METHODS for method in methods.split()}


def forbidden_writes(module: str, source: str) -> list[str]:
    """Return the table changes in ``source`` that ``module`` may not make."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute):
            target = getattr(node.value, "attr", getattr(node.value, "id", "")).lstrip("_")
            key = target, node.attr
            writer = FIELDS.get(key, ROWS.get(target)) if isinstance(node.ctx, ast.Store) else WRITERS.get(key)
            if writer is not None and module.partition("/")[0] not in ("state", writer):
                found.append(f"{module}:{node.lineno}: {ast.unparse(node)}")
    return found


def test_only_its_writer_changes_a_table() -> None:
    sources = {path.relative_to(CORE).as_posix(): path.read_text() for path in CORE.rglob("*.py")}
    assert [write for module, source in sources.items() for write in forbidden_writes(module, source)] == []


@pytest.mark.parametrize("field", ["has_handed_over", "beacon_rank", "in_step_at", "has_timer"])
def test_only_authority_reads_what_is_behind_the_states(field: str) -> None:
    readers = {path.parent.name for path in CORE.rglob("*.py") if f".{field}" in path.read_text()}
    assert readers - {"inspection"} == {"authority"}


def test_only_the_agreement_and_the_tables_change_how_a_binding_ends() -> None:
    def is_writer(path: Path) -> bool:
        source = path.read_text()
        nodes = ast.walk(ast.parse(source)) if ".ending" in source else ()
        return any(isinstance(x, ast.Attribute) and x.attr == "ending" and isinstance(x.ctx, ast.Store) for x in nodes)

    writers = {path.name for path in CORE.rglob("*.py") if is_writer(path)}
    assert writers == {"expiry_agreement.py", "lease.py", "leases.py", "restore.py"}


def test_the_rules_name_existing_methods() -> None:
    tables = "".join(path.read_text() for path in (CORE / "state").glob("*.py"))
    assert [method for _, method in WRITERS if f"def {method}(" not in tables] == []


@pytest.mark.parametrize("source", ["self._leases.forget(lease)", "leases.bind(1)", "lease.expires_at += 1"])
def test_a_forbidden_write_is_found(source: str) -> None:
    assert forbidden_writes("clients/server.py", source)
    assert not forbidden_writes("bindings/granting.py", source)


def test_no_rule_reads_the_decision_log() -> None:
    rules = [path for path in CORE.rglob("*.py") if path.parent.name != "inspection"]
    used = {name for path in rules for name in re.findall(r"\b_decisions\.(\w+)", path.read_text())}
    assert {name for name in used if not name.startswith("note")} == {"arrivals", "arrivals6", "outcomes"}
