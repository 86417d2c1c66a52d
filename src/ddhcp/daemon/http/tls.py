"""Load the HTTP server's TLS certificate."""

from __future__ import annotations

import ssl
from pathlib import Path

from ...console.errors import StartError
from ..process.secret_files import read_secret

_GENERATE = "openssl genpkey -algorithm RSA"


def server_context(cert_file: str, key_file: str) -> ssl.SSLContext:
    """Load a certificate chain and its private key, both in PEM format. Raises :class:`StartError`."""

    def refuse_passphrase() -> bytes:  # OpenSSL would otherwise prompt on the terminal
        raise StartError(f"TLS key {key_file} has a passphrase; remove it with: openssl pkey -in {key_file}")

    read_secret(Path(key_file), "TLS key", _GENERATE, 0)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(cert_file, key_file, refuse_passphrase)
    except ssl.SSLError as error:
        if error.reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            raise StartError(f"TLS key {key_file} does not belong to the certificate {cert_file}") from None
        raise StartError(
            f"cannot load the TLS certificate {cert_file} with the key {key_file} ({error.reason or 'not PEM'}); "
            "http.cert-file needs a certificate and http.key-file its private key, both in PEM format"
        ) from None
    except OSError as error:
        raise StartError(f"TLS certificate {cert_file}: {error.strerror}") from None
    return context
