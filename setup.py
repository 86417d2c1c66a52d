"""The build: what packets pass becomes a C extension, made by mypyc, and the Python files are there as well.

Without its ``.so`` files the package is pure, and so it is under a Python for which it was not compiled.
DDHCP_COMPILE says what to build: "0" pure Python; "1" a compiled package or none; "simulator" one whose simulator is
compiled as well. Unset, it is compiled where that is quick and can be done, else pure.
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
# What packets pass: packages, with those below them, but for some of their modules, and modules of others. The rest is
# not worth the compiler's time and stays Python.
PACKAGES = ("core", "dhcp", "swarm")
NOT_PASSED = {"dhcp": "_aliases _table _text _values"}  # these read and write settings
MODULES = {
    ".": "histogram",
    "daemon": "effect_runner",
    "daemon/links": "client_link datagrams links prober receive_queue routed_link server_link",
    "daemon/logs": "event_log",
    "store": "changes committer lease_rows",
    "sim": "outbox",  # it derives from a class of the core
}
SIMULATOR = {"sim": "classic clock disk engine host machine network observer"}

KIND = os.environ.get("DDHCP_COMPILE", "")
KINDS = ("", "0", "1", "simulator")
QUICK_MACHINES = ("x86_64", "aarch64")  # others are slow, or have no mypy that is compiled itself
PURE = "ddhcp is built as pure Python, which takes twice the processor time: {}"
# Nothing but the entry point is seen from outside, so that calls within need no table. Warnings are for who writes C.
C_FLAGS = ["-fvisibility=hidden", "-w"]
LINK_FLAGS = ["-s"]


def compiled_paths() -> list[str]:
    """The files to compile."""
    paths = {path for package in PACKAGES for path in (SOURCE / package).rglob("*.py") if path.name != "__init__.py"}
    paths |= _paths(MODULES) | (_paths(SIMULATOR) if KIND == "simulator" else set())
    return sorted(map(str, paths - _paths(NOT_PASSED)))


def _paths(modules: dict[str, str]) -> set[Path]:
    paths = {SOURCE / package / f"{name}.py" for package, names in modules.items() for name in names.split()}
    if missing := [str(path) for path in paths if not path.is_file()]:
        sys.exit(f"setup.py names files that do not exist: {', '.join(missing)}")
    return paths


def lack() -> str:
    """What keeps the package from being compiled, "" if nothing does."""
    if platform.machine() not in QUICK_MACHINES:
        return f"compiling takes long on {platform.machine()}"
    compiler = shlex.split(os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc")[0]
    if shutil.which(compiler) is None:
        return f"there is no C compiler ({compiler})"
    has_headers = Path(sysconfig.get_path("include"), "Python.h").exists()
    return "" if has_headers else "Python's headers are missing (python3-dev)"


@functools.cache
def is_wanted() -> bool:
    """Whether the package is to be compiled."""
    if KIND not in KINDS:
        sys.exit(f"DDHCP_COMPILE is {KIND!r}; it may be {', '.join(KINDS[1:])}, or unset")
    if KIND:
        return KIND != "0"
    if reason := lack():
        print(PURE.format(reason), file=sys.stderr)
    return not reason


def mypy() -> str:
    """The version of mypy that the tests were run with."""
    found = re.search(r"^mypy==[\w.]+", Path("requirements-dev.lock").read_text(), re.MULTILINE)
    assert found is not None
    return found[0]


class Package(Distribution):
    """Has extensions, which are not known before they are built."""

    def has_ext_modules(self) -> bool:
        return is_wanted()


class Build(build_ext):
    """Translates the files to C, then compiles as many at a time as there are processors."""

    def run(self) -> None:
        if self.editable_mode:
            return  # what is edited has to run as it is
        try:
            self.distribution.ext_modules = self._translate()
            places = self.build_lib, self.build_temp
            self.reinitialize_command(self)  # it was set up for a package without extensions
            self.build_lib, self.build_temp = places
            self.ensure_finalized()
            super().run()
        except (Exception, SystemExit) as error:
            if KIND:
                raise
            print(PURE.format(f"compiling failed: {error}"), file=sys.stderr)
            for extension in self.distribution.ext_modules or []:
                Path(self.get_ext_fullpath(extension.name)).unlink(missing_ok=True)
            self.extensions = []

    def _translate(self) -> list[Extension]:
        from mypyc.build import mypycify

        os.makedirs(self.build_temp, exist_ok=True)
        # What is not compiled may import libraries that are not there while the package is built.
        options = ["--config-file", "", "--follow-imports", "silent"]
        modules: list[Extension] = mypycify(
            [*options, *compiled_paths()], opt_level="1", debug_level="0", multi_file=True,
            group_name="ddhcp", target_dir=self.build_temp,
        )  # fmt: skip
        for module in modules:
            module.extra_compile_args = [*module.extra_compile_args, *C_FLAGS]  # a list that they share
            module.extra_link_args = [*module.extra_link_args, *LINK_FLAGS]
        return modules

    def build_extensions(self) -> None:
        self.parallel = len(os.sched_getaffinity(0))
        compile_in_turn = self.compiler.compile

        def compile_at_once(sources: list[str], **options: object) -> list[str]:
            with ThreadPoolExecutor(self.parallel) as pool:
                return [
                    made
                    for one in pool.map(lambda source: compile_in_turn([source], **options), sources)
                    for made in one
                ]

        self.compiler.compile = compile_at_once
        super().build_extensions()


setup(
    distclass=Package,
    cmdclass={"build_ext": Build},
    setup_requires=[mypy()] if is_wanted() and find_spec("mypyc") is None else [],
)
