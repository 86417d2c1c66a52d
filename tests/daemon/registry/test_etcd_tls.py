"""The registry client trusts the CAs that etcdctl trusts, under every Python, and no others."""

import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from ddhcp.daemon.registry import factory
from ddhcp.daemon.registry.endpoint import EtcdError
from ddhcp.settings import Settings, combine, parse

pytestmark = pytest.mark.needs("openssl")

# As most guides make them: without the key usage that RFC 5280 demands of a CA.
CERTIFICATES = """
new='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
for name in root other; do openssl req -x509 $new -subj /CN=$name -keyout $name.key -out $name.pem; done
issue() {
    echo $3 >extensions
    openssl req $new -subj /CN=$1 -keyout $1.key -out request
    openssl x509 -req -in request -CA $2.pem -CAkey $2.key -extfile extensions -out $1.pem
}
issue middle root basicConstraints=CA:true
issue etcd root subjectAltName=IP:127.0.0.1
issue below middle subjectAltName=IP:127.0.0.1
issue misnamed root subjectAltName=IP:127.0.0.2
issue without-ca etcd subjectAltName=IP:127.0.0.1
cat etcd.pem >>without-ca.pem
"""


class EmptyEtcd(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        answer = b'{"header": {"revision": "1"}}'
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(answer), answer))


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("certificates")
    subprocess.run(["sh", "-ec", CERTIFICATES], cwd=directory, check=True)
    return directory


def read_a_key(files: Path, certificate: str, ca: str) -> int:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files / f"{certificate}.pem", files / f"{certificate}.key")
    with HTTPServer(("127.0.0.1", 0), EmptyEtcd) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        text = f"""
            swarm.key-file = "/key"
            registry = {{ endpoints = "https://127.0.0.1:{server.server_port}", ca-file = "{files}/{ca}.pem" }}
        """
        try:
            return factory.etcd(combine(parse(text.encode(), "sites.toml"), Settings())).get("ddhcp").revision
        finally:
            server.shutdown()


@pytest.mark.parametrize(("certificate", "ca"), [("etcd", "root"), ("below", "middle")])
def test_the_configured_ca_is_trusted(files: Path, certificate: str, ca: str) -> None:
    assert read_a_key(files, certificate, ca) == 0


@pytest.mark.parametrize(
    ("certificate", "ca"), [("etcd", "other"), ("etcd", "middle"), ("misnamed", "root"), ("without-ca", "root")]
)
def test_chain_and_name_are_verified(files: Path, certificate: str, ca: str) -> None:
    with pytest.raises(EtcdError, match=r"CERTIFICATE_VERIFY_FAILED|doesn't match"):
        read_a_key(files, certificate, ca)
