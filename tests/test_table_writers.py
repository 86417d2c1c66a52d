"""Write rules for the core's shared tables: every layer may read them, but each kind of change has its writers."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

CORE = Path(__file__).resolve().parent.parent / "src" / "ddhcp" / "core"

# Table, its methods that make one kind of change, and the code outside state/ that may call them.
METHODS = [
    # bindings/ makes this node's decisions; replication/ applies those of the replica set.
    ("leases", "bind forget extend_quarantine", "bindings replication"),
    ("leases", "note_alive untaint pop_expired replan reserve unreserve", "bindings"),
    ("leases", "end keep extend remember", "replication"),
    ("leases", "set_version", "replication failover/restore"),
    ("leases", "taint", "bindings replication failover"),
    ("leases", "begin_restoring restore end_restoring close_proposals", "failover"),
    ("leases", "set_own suspend_block resume_block taint_block", "ownership"),
    ("leases", "allow_allocation", "ownership replication failover"),
    ("leases", "add_block drop_block set_founder", ""),
    ("table", "set_owner enter_claim set_expiry pop_timed_out", "ownership"),
    ("table", "apply", "ownership failover/announcement"),
    ("table", "grow block_out", "bindings/address_space"),
    ("peers", "note_message set_home", "peer_dispatch"),
    ("peers", "set_partner set_confirmed set_name mark_identified assume_active", "membership"),
    ("peers", "note_claim note_missing", "ownership"),
    (
        "replica_sets",
        "create found drop open refound join merge update set_state prune",
        "ownership replication failover",
    ),
]
# The usual variable name of a table's rows, and the code that may assign to their fields.
ROWS = {
    "lease": "bindings replication failover/restore roaming/client_directory",
    "holder": "bindings",
    "block": "ownership",
}
WRITERS = {(table, method): writers for table, methods, writers in METHODS for method in methods.split()}


def forbidden_writes(module: str, source: str) -> list[str]:
    """Return the table changes in ``source`` that ``module`` may not make."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute):
            target = getattr(node.value, "attr", getattr(node.value, "id", "")).lstrip("_")
            writers = ROWS.get(target) if isinstance(node.ctx, ast.Store) else WRITERS.get((target, node.attr))
            if writers is not None and not module.startswith(("state/", *writers.split())):
                found.append(f"{module}:{node.lineno}: {ast.unparse(node)}")
    return found


def test_only_its_writers_change_a_table() -> None:
    sources = {path.relative_to(CORE).as_posix(): path.read_text() for path in CORE.rglob("*.py")}
    assert [write for module, source in sources.items() for write in forbidden_writes(module, source)] == []


def test_the_rules_name_existing_methods() -> None:
    tables = "".join(path.read_text() for path in (CORE / "state").glob("*.py"))
    assert [method for _, method in WRITERS if f"def {method}(" not in tables] == []


@pytest.mark.parametrize("source", ["self._leases.forget(lease)", "leases.bind(1)", "lease.expires_at += 1"])
def test_a_forbidden_write_is_found(source: str) -> None:
    assert forbidden_writes("clients/server.py", source)
    assert not forbidden_writes("bindings/granting.py", source)
