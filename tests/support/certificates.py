"""Self-signed TLS certificates."""

import subprocess
from collections.abc import Sequence
from pathlib import Path


def make_certificate(
    directory: Path, *key_options: str, names: Sequence[str] = (), subject: str = "test"
) -> tuple[str, str]:
    """Write a certificate for 127.0.0.1 and its key, and return their paths."""
    directory.mkdir(exist_ok=True)
    cert, key = str(directory / "cert"), str(directory / "key")
    command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={subject}"
    command += " -addext subjectAltName=IP:127.0.0.1" + "".join(f",DNS:{name}" for name in names)
    subprocess.run([*command.split(), "-out", cert, "-keyout", key, *(key_options or ["-nodes"])], check=True)
    return cert, key
