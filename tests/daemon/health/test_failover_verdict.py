"""Only evidence for every subnet is called redundant."""

import pytest

from ddhcp.core.inspection.reach import SubnetReach
from ddhcp.core.views import RedundancyView, ReplicaPeerView
from ddhcp.daemon.health.failover_verdict import FailoverVerdict
from ddhcp.daemon.health.subnet_redundancy import Judgement, Server
from ddhcp.settings import dhcp

SUBNET = SubnetReach("10.0.0.0/24", "lan", False, 1, 1, True, True, [])
BOTH = "proven proven"


@pytest.mark.parametrize(
    ("subnets", "partners", "unreplicated", "replicas", "said"),
    [
        ([BOTH], "up up", 0, 2, "Redundant: In every subnet"),
        ([], "up", 0, 2, "Nothing to lease: No subnet has a range"),
        ([BOTH, "proven unproven"], "up", 0, 2, "Unproven: 1 of 2 subnets has no evidence"),
        ([BOTH, "proven", "proven"], "up", 0, 2, "Not redundant: 2 of 3 subnets have only one server"),
        ([BOTH, "not-serving"], "up", 0, 2, "Not redundant: 1 of 2 subnets has no server."),
        ([BOTH], "up down", 0, 2, "Degraded: 1 of 2 other servers up"),
        ([BOTH], "up", 2, 2, "Degraded: Too few copies for 2 leases"),
        ([BOTH], "up", 0, 0, "Not redundant: Replication is turned off"),
    ],
)
def test_headline(subnets, partners, unreplicated, replicas, said):
    judged = [Judgement(SUBNET, [Server("", state) for state in each.split()]) for each in subnets]
    peers = tuple(ReplicaPeerView(b"", "", state, 0, True, False) for state in partners.split())
    view = RedundancyView(9, unreplicated, peers, 0, None, 0)
    found = FailoverVerdict(judged, {dhcp.SINGLE_SERVER_SUBNETS: ()}).as_json(view, replicas)
    assert f"{found['headline']}: {found['text']}".startswith(said)
