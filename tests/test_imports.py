"""Import rules: pure packages do no I/O, and each layer imports only the layers below it."""

import ast
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

pytestmark = pytest.mark.always_quick

SOURCE = Path(__file__).resolve().parent.parent / "src"

# The pure packages, and the project packages that each may import.
PURE = {
    "ddhcp.primitives": (),
    "ddhcp.dhcp": ("ddhcp.primitives",),
    "ddhcp.dhcp6": ("ddhcp.primitives", "ddhcp.dhcp"),
    "ddhcp.dhcp_client": ("ddhcp.primitives", "ddhcp.dhcp"),
    "ddhcp.swarm": ("ddhcp.primitives",),
    "ddhcp.core": ("ddhcp.primitives", "ddhcp.dhcp", "ddhcp.dhcp6", "ddhcp.swarm"),
}

# The layers of each package, lowest first. Every subpackage must be listed; unlisted modules are above all layers.
LAYERS = {
    "ddhcp.core.clients": (
        "classification subnets renewal_cache exchange replies replies4 admission conflicts allocation handlers server "
        "dhcp6"
    ),
    "ddhcp.daemon": (
        "logs process runtime hooks links registry host_names effect_runner shared_config core_config left_behind "
        "dropped_relays config_review kept_defaults cluster rows reply_details health api history alerts names http "
        "control_socket usage cli"
    ),
}
# The same, for packages whose unlisted modules include shared definitions that any layer may import.
SUBPACKAGE_LAYERS = {
    "ddhcp": (
        "primitives system console dhcp dhcp6 swarm core control_protocol settings store ctl daemon setup migrate plan "
        "testbed sim"
    ),
    "ddhcp.core": (
        "ipv6 definitions identity state authority membership ownership replication bindings failover roaming "
        "clients inspection dispatch"
    ),
}
# The daemon and the set-up commands share the program `ddhcp`, whose entry point is above both.
ENTRY_POINT_IMPORTS = {"ddhcp": ["ddhcp.daemon.main imports ddhcp.setup.commands"]}

# Standard modules allowed in pure code: no clock, global randomness, I/O, threads or global state.
# `random` is allowed only for the type random.Random, and `logging` only for its levels.
PURE_STDLIB = {
    "_blake2",
    "_operator",
    "abc",
    "bisect",
    "collections",
    "collections.abc",
    "copyreg",
    "dataclasses",
    "difflib",
    "enum",
    "functools",
    "hashlib",
    "heapq",
    "hmac",
    "ipaddress",
    "itertools",
    "logging",
    "math",
    "operator",
    "random",
    "struct",
    "types",
    "typing",
    "zlib",
}
ALLOWED_ATTRIBUTES = {"random": {"Random"}, "logging": {"DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL"}}
FORBIDDEN_BUILTINS = {"open", "print", "input", "__import__", "exec", "eval", "breakpoint", "hash", "id"}


def modules(package: str) -> list[Path]:
    path = SOURCE / package.replace(".", "/")
    return sorted(path.rglob("*.py")) or [path.with_suffix(".py")]


def module_name(path: Path) -> str:
    parts = path.relative_to(SOURCE).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


@cache
def imports(path: Path) -> list[tuple[str, str | None]]:
    """Every import anywhere in the file, as (absolute module, imported name or None)."""
    name = module_name(path)
    package = name if path.name == "__init__.py" else name.rpartition(".")[0]
    found: list[tuple[str, str | None]] = []
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            found += ((alias.name, None) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = package.split(".")[: len(package.split(".")) - node.level + 1] if node.level else []
            module = ".".join([*base, *([node.module] if node.module else [])])
            found += ((module, alias.name) for alias in node.names)
    return found


def within(module: str, package: str) -> bool:
    return module == package or module.startswith(package + ".")


def impurities(path: Path, package: str) -> list[str]:
    """Return the file's violations of the purity rules."""
    found = []
    for module, name in imports(path):
        full = f"{module}.{name}" if name else module
        if within(module, "ddhcp"):
            # `from .. import x` names a package by what is imported from it
            target = full if module == "ddhcp" else module
            pure = any(within(target, allowed) for allowed in (package, *PURE[package]))
        else:
            pure = module in PURE_STDLIB and (name is None or name in ALLOWED_ATTRIBUTES.get(module, (name,)))
        if not pure:
            found.append(f"imports {full}")
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            allowed = ALLOWED_ATTRIBUTES.get(node.value.id)
            if allowed is not None and node.attr not in allowed:
                found.append(f"line {node.lineno}: uses {node.value.id}.{node.attr}")
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in FORBIDDEN_BUILTINS:
            found.append(f"line {node.lineno}: calls {node.func.id}")
    return found


@pytest.mark.parametrize("package", sorted(PURE))
def test_pure_packages_stay_pure(package: str) -> None:
    files = modules(package)
    assert files, f"{package} has no modules"
    found = {module_name(path): impure for path in files if (impure := impurities(path, package))}
    assert not found


def upward_imports(package: str, layers: list[str], top: set[str]) -> list[str]:
    """Return the imports by which a layer reaches a higher layer or a module in ``top``."""
    return [
        f"{module_name(path)} imports {module}.{name}"
        for index, layer in enumerate(layers)
        for path in modules(f"{package}.{layer}")
        for module, name in imports(path)
        if any(within(f"{module}.{name}", f"{package}.{above}") for above in (*layers[index + 1 :], *top))
    ]


@pytest.mark.parametrize("package", [*LAYERS, *SUBPACKAGE_LAYERS])
def test_a_layer_imports_only_lower_layers(package: str) -> None:
    layers = (LAYERS | SUBPACKAGE_LAYERS)[package].split()
    directory = SOURCE / package.replace(".", "/")
    assert {path.parent.name for path in directory.glob("*/__init__.py")} <= set(layers), "list the new subpackage"
    top = {path.stem for path in directory.glob("*.py")} - set(layers) if package in LAYERS else set()
    assert upward_imports(package, layers, top) == ENTRY_POINT_IMPORTS.get(package, [])


def test_upward_imports_are_found() -> None:
    assert upward_imports("ddhcp.daemon", ["api", "logs"], set())
    assert upward_imports("ddhcp.daemon", ["api"], {"logs"})


def import_cycles(package: str) -> list[str]:
    """Return the modules that are part of an import cycle."""
    files = {module_name(path): path for path in modules(package)}
    reached = {
        name: {f"{module}.{what}" if f"{module}.{what}" in files else module for module, what in imports(path)} - {name}
        for name, path in files.items()
    }

    def reachable_from(start: str) -> set[str]:
        found: set[str] = set()
        left = [start]
        while left:
            new = reached.get(left.pop(), set()) - found
            found |= new
            left += new
        return found

    return [name for name in files if name in reachable_from(name)]


@pytest.mark.parametrize(
    "package", ["ddhcp.core", "ddhcp.ctl", "ddhcp.daemon", "ddhcp.setup", "ddhcp.sim", "ddhcp.testbed", "ddhcp.plan"]
)
def test_there_are_no_import_cycles(package: str) -> None:
    assert import_cycles(package) == []


def test_an_import_cycle_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    package = tmp_path / "ddhcp" / "sim"
    package.mkdir(parents=True)
    for name, text in {"a": "from .b import x", "b": "def f():\n    from . import c", "c": "from .a import y"}.items():
        (package / f"{name}.py").write_text(text)
    (package / "d.py").write_text("from .a import y")
    monkeypatch.setattr("test_imports.SOURCE", tmp_path)
    assert import_cycles("ddhcp.sim") == ["ddhcp.sim.a", "ddhcp.sim.b", "ddhcp.sim.c"]


@pytest.mark.parametrize(("package", "other"), [("ddhcp.sim", "ddhcp.daemon"), ("ddhcp.daemon", "ddhcp.sim")])
def test_simulator_and_daemon_do_not_import_each_other(package: str, other: str) -> None:
    for path in modules(package):
        reached = {f"{module}.{name}" if name else module for module, name in imports(path)}
        assert not {r for r in reached if within(r, other)}, module_name(path)


def test_every_late_import_of_the_daemon_is_kept() -> None:
    """Otherwise the import fails after an upgrade."""
    command = "import sys, ddhcp.daemon.start; from ddhcp.daemon.process.late_modules import late_modules; "
    command += "print(*sys.modules, *dict(late_modules()))"
    covered = set(subprocess.check_output([sys.executable, "-c", command], text=True).split())
    before_the_start = {"ddhcp.daemon.main", "ddhcp.daemon.usage"}
    files = {module_name(path): path for path in modules("ddhcp")}
    missed = []
    for name in covered & files.keys() - before_the_start:
        for module, _ in imports(files[name]):
            is_loaded_at_start = within(name, "ddhcp.daemon.http") and within(module, "ddhcp.ctl")
            if module in files and module not in covered and not is_loaded_at_start:
                missed.append(f"{name} imports {module}")
    assert missed == []


def test_the_daemon_defers_heavy_imports() -> None:
    """These modules cost too much memory and startup time on a small router; ``_hashlib`` loads OpenSSL."""
    deferred = {
        "_hashlib",
        "asyncio",
        "ddhcp.control_protocol.replies",
        "ddhcp.daemon.api.explain",
        "ddhcp.daemon.api.forms.commands",
        "difflib",
        "email",
        "etcd3gw",
        "http",
        "rich",
        "shutil",
        "ssl",
        "subprocess",
        "tempfile",
        "tomllib",
    }
    command = "import sys, ddhcp.daemon.start; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", command], capture_output=True, text=True, check=True).stdout.split()
    assert "ddhcp.core.node" in loaded
    assert deferred & set(loaded) == set()


@pytest.mark.parametrize(
    "text",
    [
        "import socket",
        "from time import monotonic",
        "def f():\n    import os",
        "from ..daemon import main",
        "from .. import daemon",
        "import random\nrandom.random()",
        "from random import randint",
        "import logging\nlogging.getLogger()",
        "open('/etc/passwd')",
    ],
)
def test_purity_violations_are_found(text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "ddhcp" / "core" / "example.py"
    path.parent.mkdir(parents=True)
    path.write_text(text)
    monkeypatch.setattr("test_imports.SOURCE", tmp_path)
    assert impurities(path, "ddhcp.core")


def test_compiled_packages_use_no_slice_objects() -> None:
    """mypyc compiles indexing bytes with a slice object, but the code raises at runtime."""
    packages = [SOURCE / "ddhcp" / name for name in ("core", "dhcp", "dhcp6", "swarm", "store", "daemon")]
    paths = [path for package in packages for path in package.rglob("*.py") if "slice" in path.read_text()]
    calls = [(path, node) for path in paths for node in ast.walk(ast.parse(path.read_text()))]
    assert [path for path, node in calls if isinstance(node, ast.Name) and node.id == "slice"] == []


def test_no_test_module_is_imported() -> None:
    """What two test modules share belongs in tests/support."""
    statement = re.compile(r"^\s*(?:from|import) (?:[\w.]*\.)?test_\w+|^\s*from \S+ import test_\w+", re.MULTILINE)
    paths = Path(__file__).parent.rglob("*.py")
    assert [f"{path.name}: {found.strip()}" for path in paths for found in statement.findall(path.read_text())] == []


def test_test_modules_have_distinct_names() -> None:
    """pytest imports them by their base names, so that two of one name pass alone but stop a run of all tests."""
    names = [path.name for path in Path(__file__).parent.rglob("test_*.py")]
    assert {name for name in names if names.count(name) > 1} == set()
