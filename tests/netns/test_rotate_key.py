"""``ddhcp rotate-key`` on a pair that ``init`` and ``join`` set up. tests/docs repeats it under systemd."""

import http.client
from contextlib import closing

import pytest

from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Host, Switch
from support.setup_site import FIRST, SECOND, clients, switch
from support.testbed.pair import has_lost_lease

__all__ = ["switch"]
pytestmark = [pytest.mark.netns, pytest.mark.slow]

PERSONAL = "a-personal-token-0123456789"
KILL = "pid=$(cat /run/ddhcp/lan/ddhcp.pid); kill -KILL $pid; flock /var/lib/ddhcp/lan/leases.sqlite.lock true"
START = "until ddhcp -d -F /etc/ddhcp/lan.toml; do sleep 0.2; done"
KILLED_FINISH = """
former=/var/lib/ddhcp/lan/leases.sqlite.former-key; cp $former /run/before
ddhcp rotate-key --finish &
while cmp -s $former /run/before; do sleep 0.05; done  # until this server signs with the new key
kill -KILL $! || true
"""


def answer_to(token: str, server: str) -> int:
    with closing(http.client.HTTPConnection(server, 8067, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", "/api/v1/status", headers={"Authorization": f"Bearer {token}"})
        return connection.getresponse().status


def is_replicated(host: Host) -> bool:
    redundancy = host.json("ddhcpctl status")["redundancy"]
    return [peer["phase"] for peer in redundancy["peers"]] == ["normal"] and not redundancy["unreplicated"]


def has_dropped_a_key(host: Host) -> bool:
    return "swarm.drop.unknown-key" in host.run("ddhcpctl -s").stdout


@pytest.mark.repetition
def test_an_interrupted_rotation_drops_nothing_and_revokes_the_old_secrets(switch: Switch) -> None:
    first, second = pair = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    old = first.json("ddhcp init")
    second.run(old["join_command"])
    first.run(f"echo 'monitor {PERSONAL}' >>/etc/ddhcp/lan.token")
    leased = clients(12)

    def serve(count: int) -> None:
        assert switch.lease(leased[:count])
        wait_until(lambda: all(map(is_replicated, pair)), TIMEOUT_S, "a replica of every lease", 0.5)
        assert not any(map(has_dropped_a_key, pair))

    # A mount point cannot be replaced, so this run ends between the token and the key.
    first.run("mount --bind /etc/ddhcp/lan.key /etc/ddhcp/lan.key; ddhcp rotate-key", status=2)
    first.run("umount /etc/ddhcp/lan.key")
    first.run(f"ddhcp rotate-key; ddhcp rotate-key {old['join_token']}")  # an unfinished one can be taken back
    new = first.json("ddhcp rotate-key")
    serve(4)
    first.run(f"{KILL}; {START}")
    assert new["join_token"] in first.run("ddhcp rotate-key").stdout
    serve(8)
    assert "keeps key" in second.run(f"ddhcp rotate-key {old['join_token']}").stdout
    printed = first.run("ddhcp init").stdout
    assert "ddhcp join" not in printed
    second.run("ddhcp rotate-key")  # the operator forgets the token
    assert "different keys" in first.run("ddhcp rotate-key --finish", status=2).stderr
    second.run("ddhcp rotate-key -", given=f"{new['join_token']}\r\n")
    second.run(KILLED_FINISH)
    serve(10)
    second.run("ddhcp rotate-key --finish; ddhcp rotate-key --finish")
    for host, flag in ((first, ""), (second, "--force")):
        assert "was replaced" in host.run(f"ddhcp rotate-key {flag} {old['join_token']}", status=2).stderr
    serve(12)
    assert not any(map(has_lost_lease, leased))

    for server in (FIRST, SECOND):
        assert answer_to(old["dashboard"].partition("#token=")[2], server) == 401
        assert answer_to(new["dashboard_token"], server) == 200
    assert answer_to(PERSONAL, FIRST) == 200
    first.run(f"{KILL}; {START}")
    late = switch.host("shed", "192.168.1.4")
    late.run(f"{old['join_command']} --timeout 4", status=1)
    wait_until(lambda: all(map(has_dropped_a_key, pair)), TIMEOUT_S, "the refusal of the old key", 0.5)
    assert not late.json("ddhcpctl status")["config"]["entries"]

    late.run(f"{KILL}; ddhcp rotate-key --force {new['join_token']}; {START}")
    wait_until(lambda: late.json("ddhcpctl status")["config"]["entries"], TIMEOUT_S, "the configuration", 0.5)
    assert answer_to(new["dashboard_token"], "192.168.1.4") == 200
