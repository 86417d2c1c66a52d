"""An open dashboard costs a mesh traffic for its present devices, and a search still finds the absent ones."""

import asyncio
from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from ddhcp.daemon.api.request_queue import RequestQueue
from ddhcp.daemon.cluster import messages
from ddhcp.daemon.http import devices, nodes, queries
from ddhcp.daemon.logs.recent import RecentEvents
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.api_host import SERVER_ID, client, lease
from support.cluster import KEYED, Cluster, intercept, pass_time

UPDATE_S = 6


class WatchedMesh(RequestQueue):
    """The first node's page, in virtual time. A visitor has left the second node, and a resident is still there."""

    def __init__(self):
        self.cluster = Cluster(replace(KEYED, is_mesh_node=True))
        swarm = self.cluster.swarm
        self.resident = lease(swarm, 1, 1, b"resident")
        self.release(2, lease(swarm, 1, 2, b"visitor"))
        self.fetched = []
        intercept(self.cluster, 0, self._note)
        self.queries = queries.Queries(self, RecentEvents())

    def release(self, number, leased):
        swarm = self.cluster.swarm
        address = int(IPv4Address(leased))
        options = {c.OPT_MESSAGE_TYPE: bytes((c.RELEASE,)), c.OPT_SERVER_ID: SERVER_ID.to_bytes(4, "big")}
        swarm.client_sends(1, Message(xid=9, chaddr=client(number), ciaddr=address, options=options), source=address)
        pass_time(self.cluster, UPDATE_S)

    def _note(self, memo):
        message = messages.read(memo.data)
        if isinstance(message, messages.ClientsReply):
            self.fetched += [each.name for each in message.clients]

    def monotonic(self):
        return self.cluster.swarm.now

    def submit(self, arguments, done):
        done(self.cluster.run(0, arguments.pop("command"), **arguments))

    def draw_picture(self):
        asyncio.run(nodes.list_nodes(self.queries, search="", sort="name", descending=False, limit=10))

    def device(self, subject):
        return asyncio.run(devices.get_device(self.queries, subject=subject))["device"]

    def listed(self, search="", show="current"):
        page = {"subnet": None, "sort": "name", "descending": False, "quick": False, "skip": 0, "limit": 10}
        answer = asyncio.run(devices.list_devices(self.queries, search=search, show=show, node=None, **page))
        return [each["hostname"] for each in answer["devices"]]


@pytest.fixture
def mesh(monkeypatch):
    mesh = WatchedMesh()
    monkeypatch.setattr(queries, "time", mesh)
    return mesh


def test_the_picture_fetches_no_departed_visitor(mesh):
    mesh.draw_picture()
    assert mesh.fetched == [b"resident"]


def test_the_list_of_present_devices_does_not_fetch_visitors_with_each_update(mesh):
    for _ in range(3):
        assert mesh.listed() == ["resident"]
        pass_time(mesh.cluster, UPDATE_S)
    assert mesh.fetched.count(b"resident") == 3
    assert mesh.fetched.count(b"visitor") == 1


def test_the_page_of_a_present_device_does_not_fetch_visitors_with_each_update(mesh):
    for subject in ("resident", mesh.resident, client(1)[:6].hex(":")):
        assert mesh.device(subject)["state"] == "leased"
        pass_time(mesh.cluster, UPDATE_S)
    assert mesh.fetched.count(b"visitor") == 1
    mesh.release(1, mesh.resident)
    assert [each["hostname"] for each in mesh.device("resident")["leases"]] == ["resident"]


@pytest.mark.parametrize(("search", "show"), [("visi", "all"), ("", "ended")])
def test_an_absent_device_is_found_just_after_an_update_of_the_picture(mesh, search, show):
    mesh.draw_picture()
    assert mesh.listed(search, show) == ["visitor"]


def test_an_update_of_the_picture_takes_no_absent_device_from_a_list_that_is_being_read(mesh):
    first = mesh.cluster.run(0, "leases", everywhere=True, limit=1)
    pass_time(mesh.cluster, UPDATE_S)
    mesh.draw_picture()
    rest = mesh.cluster.run(0, "leases", everywhere=True, after=first["next"])
    assert {row["hostname"] for row in first["leases"] + rest["leases"]} == {"resident", "visitor"}
