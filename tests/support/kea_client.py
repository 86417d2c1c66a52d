"""A client of Kea's control API on a served cluster."""

import base64

import pytest

from support.cluster import pass_time
from support.served_cluster import WRITE, ServedCluster
from support.two_subnets import POLICY

LAN_ID, LAB_ID = 41943040, 41943552


class Kea(ServedCluster):
    def post(self, body, token=WRITE, media_type="application/json", path="/kea/"):
        credentials = base64.b64encode(f"ipam:{token}".encode()).decode()
        return self.request("POST", path, body, {"Authorization": f"Basic {credentials}", "Content-Type": media_type})

    def reply(self, command, arguments=None, token=WRITE):
        status, (answer,) = self.post({"command": command, "arguments": arguments or {}}, token)
        assert status == 200
        return answer

    def ask(self, command, arguments=None, result=0):
        """Return the arguments of a reply that has this result, or the text of an error."""
        answer = self.reply(command, arguments)
        assert answer["result"] == result, answer
        return answer["text"] if result == 1 else answer.get("arguments")

    def add(self, host, result=0):
        return self.ask("reservation-add", {"reservation": host}, result)

    def ids(self):
        return {each["subnet"]: each["id"] for each in self.ask("subnet4-list")["subnets"]}


@pytest.fixture
def kea():
    with Kea() as made:
        made.api("PUT", "/config", {"toml": POLICY})
        pass_time(made, 10)
        yield made
