"""A visitor of ``network-test play``."""

import http.client
import json
import re
import signal
import subprocess
from contextlib import closing
from pathlib import Path

from ddhcp.testbed.waiting import wait_until

# Root as in a plain container: without capabilities, and unable to make a user namespace. The limit is that of the
# enclosing user namespace, so the machine's own stays as it is.
AS_IN_A_CONTAINER = [
    "unshare", "--map-root-user", "sh", "-ec",
    'echo 0 >/proc/sys/user/max_user_namespaces; exec setpriv --bounding-set=-all --inh-caps=-all "$@"', "sh",
]  # fmt: skip
LINK = r"http://127\.0\.0\.1:(\d+)/#token=(\w+)\n"
PATIENCE_S = 180


class Player:
    """Types into ``command``, whose output goes to the file ``screen``."""

    def __init__(self, screen: Path, command: list[str | Path], environment: dict[str, str]) -> None:
        self.screen = screen
        self._seen = 0
        with screen.open("w") as output:
            self.process = subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                bufsize=0,
                env=environment,
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # a background job ignores Ctrl-C
            )

    def __enter__(self) -> Player:
        return self

    def __exit__(self, *_: object) -> None:
        with self.process:
            self.process.kill()
        print(self.screen.read_text())

    def see(self, expected: str) -> re.Match[str]:
        """Wait for output that matches ``expected``, after the last match."""
        match = wait_until(lambda: re.search(expected, self.screen.read_text()[self._seen :]), PATIENCE_S, expected)
        self._seen += match.end()
        return match

    def type(self, line: str, expected: str) -> re.Match[str]:
        self.process.stdin.write(f"{line}\n".encode())
        return self.see(expected)

    def listing(self) -> str:
        return self.type("list", r"(?ms)^town-hall +http.*^  webcam .*?\n")[0]


def get(link: re.Match[str], path: str, host: str = "127.0.0.1", status: int = 200) -> str:
    with closing(http.client.HTTPConnection("127.0.0.1", int(link[1]), timeout=PATIENCE_S)) as connection:
        connection.request("GET", path, headers={"Authorization": f"Bearer {link[2]}", "Host": host})
        response = connection.getresponse()
        assert response.status == status
        return response.read().decode()


def places(link: re.Match[str]) -> dict[tuple[str, str], str]:
    """Return the node of each lease that a dashboard lists, by the device's name and address."""
    clients = json.loads(get(link, "/api/v1/clients?state=leased"))["clients"]  # or offers would count
    return {(client["hostname"], client["address"]): client["node"] for client in clients}


def see_a_roam_and_a_lost_node(player: Player, link: re.Match[str]) -> None:
    """Cause both in the terminal, and find them in the answers from which the page draws its picture."""
    player.type("roam annas-phone school", "annas-phone is at school")
    wait_until(lambda: re.search(r"annas-phone +10\.", player.listing()), PATIENCE_S, "the phone's address", 0.5)
    address = player.type("roam annas-phone church", r"annas-phone is at church, and kept (\S+)\.\n")[1]
    wait_until(lambda: places(link).get(("annas-phone", address)) == "church", PATIENCE_S, "the roam", 0.5)
    player.type("stop bakery", "bakery is off")
    wait_until(lambda: missing(link) == ["bakery"], PATIENCE_S, "the lost node", 0.5)


def missing(link: re.Match[str]) -> list[str]:
    return json.loads(get(link, "/api/v1/nodes"))["mesh"]["missing"]
