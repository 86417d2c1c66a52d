"""Build ddhcp, compiling the packet path to C extensions with mypyc.

The Python sources are always included, so the package also runs on a Python for which it was not compiled.
DDHCP_COMPILE selects the build: "0" pure Python; "1" compile or fail; "simulator" compile the simulator too. If it is
unset, the build compiles where possible and falls back to pure Python.
"""

from __future__ import annotations

import functools
import os
import platform
import re
import shlex
import shutil
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from pathlib import Path

from setuptools import Distribution, Extension, setup
from setuptools.command.build_ext import build_ext

SOURCE = Path("src/ddhcp")
# The packet path: PACKAGES (recursively) without EXCLUDED, plus MODULES. Compiling the rest would gain little.
PACKAGES = ("core", "dhcp", "dhcp6", "swarm")
EXCLUDED = {  # only used for the configuration
    "dhcp": "_aliases _formatting _option_definitions _option_encoding",
    "dhcp6": "options _formatting _option_definitions _option_encoding",
}
MODULES = {
    "daemon": "effect_runner",
    "daemon/links": (
        "arp_probe client_link datagrams icmp_probe intake links peer_links pending_probes receive_queue routed_link "
        "server_link"
    ),
    "daemon/links/dhcp6": "backlog frame_sources links6 server_socket",
    "daemon/logs": "event_log",
    "daemon/runtime": "guarded_node muted_senders",
    "primitives": "histogram identifiers octets",
    "store": "changes committer lease_rows",
    "sim": "outbox",  # subclasses a compiled class
}
SIMULATOR = {"sim": "classic clock disk engine host machine network observer"}

BUILD_MODE = os.environ.get("DDHCP_COMPILE", "")
BUILD_MODES = ("", "0", "1", "simulator")
FAST_ARCHITECTURES = ("x86_64", "aarch64")  # others are slow, or have no compiled mypy
FALLBACK_NOTICE = "ddhcp is built as pure Python, which takes twice the CPU time: {}"
# Hidden symbols let internal calls bypass the PLT, and -fno-plt those into Python. Warnings about generated C are of no
# use. -O1 suffices: -O2 with LTO saves only 2 % of the daemon's CPU time, and takes half as long again to compile.
C_FLAGS = ["-fvisibility=hidden", "-fno-plt", "-w"]
LINK_FLAGS = ["-s"]


def compiled_paths() -> list[str]:
    """Return the source files that mypyc compiles."""
    paths = {path for package in PACKAGES for path in (SOURCE / package).rglob("*.py") if path.name != "__init__.py"}
    paths |= _paths(MODULES) | (_paths(SIMULATOR) if BUILD_MODE == "simulator" else set())
    return sorted(map(str, paths - _paths(EXCLUDED)))


def _paths(modules: dict[str, str]) -> set[Path]:
    paths = {SOURCE / package / f"{name}.py" for package, names in modules.items() for name in names.split()}
    if missing := [str(path) for path in paths if not path.is_file()]:
        sys.exit(f"setup.py names files that do not exist: {', '.join(missing)}")
    return paths


def missing_prerequisite() -> str:
    """Return the reason why this host cannot compile the package, or ""."""
    if platform.machine() not in FAST_ARCHITECTURES:
        return f"compiling takes long on {platform.machine()}"
    compiler = shlex.split(os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc")[0]
    if shutil.which(compiler) is None:
        return f"there is no C compiler ({compiler})"
    has_headers = Path(sysconfig.get_path("include"), "Python.h").exists()
    return "" if has_headers else "Python's headers are missing (python3-dev)"


@functools.cache
def should_compile() -> bool:
    """Decide from DDHCP_COMPILE and the host whether to compile the package."""
    if BUILD_MODE not in BUILD_MODES:
        sys.exit(f"DDHCP_COMPILE is {BUILD_MODE!r}; it may be {', '.join(BUILD_MODES[1:])}, or unset")
    if BUILD_MODE:
        return BUILD_MODE != "0"
    if reason := missing_prerequisite():
        print(FALLBACK_NOTICE.format(reason), file=sys.stderr)
    return not reason


def mypy_requirement() -> str:
    """Return the pinned mypy requirement from the lock file."""
    found = re.search(r"^mypy==[\w.]+", Path("requirements-dev.lock").read_text(), re.MULTILINE)
    assert found is not None
    return found[0]


class MypycDistribution(Distribution):
    """A distribution whose C extensions are known only after mypyc has run."""

    def has_ext_modules(self) -> bool:
        return should_compile()


class MypycBuild(build_ext):
    """Translates the modules to C with mypyc, and compiles them in parallel."""

    def run(self) -> None:
        if self.editable_mode:
            return  # extensions would hide edits to the sources
        try:
            self.distribution.ext_modules = self._translate()
            directories = self.build_lib, self.build_temp
            self.reinitialize_command(self)  # it was set up for a package without extensions
            self.build_lib, self.build_temp = directories
            self.ensure_finalized()
            super().run()
        except (Exception, SystemExit) as error:
            if BUILD_MODE:
                raise
            print(FALLBACK_NOTICE.format(f"compiling failed: {error}"), file=sys.stderr)
            for extension in self.distribution.ext_modules or []:
                Path(self.get_ext_fullpath(extension.name)).unlink(missing_ok=True)
            self.extensions = []

    def _translate(self) -> list[Extension]:
        from mypyc.build import mypycify

        os.makedirs(self.build_temp, exist_ok=True)
        # Uncompiled modules may import libraries that are absent at build time.
        options = ["--config-file", "", "--follow-imports", "silent"]
        modules: list[Extension] = mypycify(
            [*options, *compiled_paths()], opt_level="1", debug_level="0", multi_file=True,
            group_name="ddhcp", target_dir=self.build_temp,
        )  # fmt: skip
        for module in modules:
            module.extra_compile_args = [*module.extra_compile_args, *C_FLAGS]  # copy: the modules share one list
            module.extra_link_args = [*module.extra_link_args, *LINK_FLAGS]
        return modules

    def build_extensions(self) -> None:
        self.parallel = len(os.sched_getaffinity(0))
        compile_serially = self.compiler.compile

        def compile_in_parallel(sources: list[str], **options: object) -> list[str]:
            with ThreadPoolExecutor(self.parallel) as pool:
                return [
                    made
                    for one in pool.map(lambda source: compile_serially([source], **options), sources)
                    for made in one
                ]

        self.compiler.compile = compile_in_parallel
        super().build_extensions()


setup(
    distclass=MypycDistribution,
    cmdclass={"build_ext": MypycBuild},
    setup_requires=[mypy_requirement()] if should_compile() and find_spec("mypyc") is None else [],
)
