"""Run coverage-guided fuzzing with atheris (libFuzzer).

Each target runs in its own process and keeps its corpus in build/fuzz/TARGET. A failing input is written to
build/fuzz/TARGET-*, and the exit status is 1.
"""

import argparse
import hashlib
import os
import re
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).parent
ROOT = HERE.parent.parent
OUTPUT_DIRECTORY = ROOT / "build" / "fuzz"
NAMES = ("dhcp", "dhcp6", "swarm", "seal", "control", "settings", "node", "session", "node6", "session6")
MAX_BYTES = {"settings": 16384, "node": 4096, "session": 1024, "session6": 1024}  # input size; 2048 for other targets
SLOW_S = 10  # timeout per input
MEMORY_MB = 1024  # memory limit
_EXECUTED = re.compile(r"stat::number_of_executed_units:\s*(\d+)")
_COVERED = re.compile(r"cov: (\d+)")


def fuzz(name: str, arguments: list[str]) -> None:
    """Run libFuzzer on one target in this process; does not return."""
    import atheris

    with atheris.instrument_imports(include=["ddhcp"], enable_loader_override=False):
        from fuzz_targets import TARGETS
    target = TARGETS[name]()
    atheris.Setup([sys.argv[0], *arguments], target)
    atheris.Fuzz()


def run(name: str, seconds: int) -> tuple[int, int, list[Path]]:
    """Fuzz one target in a subprocess; return the input count, the coverage and the failing inputs."""
    from fuzz_seeds import seeds

    corpus = OUTPUT_DIRECTORY / name
    corpus.mkdir(parents=True, exist_ok=True)
    for seed in seeds(name):
        (corpus / f"seed-{hashlib.sha256(seed).hexdigest()[:16]}").write_bytes(seed)
    began = time.time()
    command = [
        sys.executable, __file__, "--target", name, str(corpus), f"-max_total_time={seconds}",
        f"-max_len={MAX_BYTES.get(name, 2048)}", f"-timeout={SLOW_S}", f"-rss_limit_mb={MEMORY_MB}",
        f"-artifact_prefix={OUTPUT_DIRECTORY / name}-", "-print_final_stats=1", "-reload=0",
    ]  # fmt: skip
    finished = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    log = OUTPUT_DIRECTORY / f"{name}.log"
    log.write_text(finished.stdout + finished.stderr)
    executed = _EXECUTED.search(finished.stderr)
    covered = _COVERED.findall(finished.stderr)
    broken = [path for path in OUTPUT_DIRECTORY.glob(f"{name}-*-*") if path.stat().st_mtime >= began - 1]
    if finished.returncode and not broken:
        raise SystemExit(f"the fuzzer of {name} failed; see {log}")
    return int(executed[1]) if executed else 0, int(covered[-1]) if covered else 0, broken


def main() -> int:
    """Fuzz the targets in turn, print the results and return the exit status."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("targets", nargs="*", metavar="TARGET", help=f"one of {', '.join(NAMES)}; all if none is given")
    parser.add_argument("--minutes", type=float, default=2.0, help="for each target (default 2)")
    parser.add_argument("--replay", nargs=2, metavar=("TARGET", "FILE"), help="play one input and show what breaks")
    parser.add_argument("--target", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    options = parser.parse_args()
    sys.path[:0] = [str(ROOT / "src"), str(ROOT / "tests"), str(HERE)]
    os.chdir(ROOT)
    if options.target:
        fuzz(options.target[0], options.target[1:])
    if options.replay:
        from fuzz_targets import TARGETS

        TARGETS[options.replay[0]]()(Path(options.replay[1]).read_bytes())
        return 0
    if unknown := set(options.targets) - set(NAMES):
        parser.error(f"no target is called {', '.join(sorted(unknown))}")
    failed = False
    print("target      inputs    reached", flush=True)
    for name in options.targets or NAMES:
        inputs, covered, broken = run(name, int(options.minutes * 60))
        print(f"{name:9} {inputs:8}  {covered:8}", *(f"  BROKEN by {path}" for path in broken), flush=True)
        failed |= bool(broken)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
