"""The shared configuration as forms: fields from the schema, and entries read and changed as text."""

import pytest

from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.api.forms.fields import FORMS, describe_forms
from ddhcp.settings import Setting
from ddhcp.settings.value_types import Choice
from support.cluster import Cluster

MAC = "02:00:00:00:00:01"
POLICY = f"""
dhcp = {{ lease-time = 3600, authoritative = false, boot-file = "", force-options = ["domain-search", 42] }}
options6.sol-max-rt = 3600

[options]
dns-servers = ["10.0.0.53", "2001:db8:1::53"]
routes = ["10.1.0.0/16 via 10.0.0.1", "10.2.0.0/16 via 10.0.0.1"]
domain-search = ["a.example", "b.example"]
interface-mtu = 1400
ntp-servers = false
226 = "text:7"

[[subnet]]
network = "10.0.0.0/20"
name = " [lan], of course "
ranges = ["10.0.1.1-10.0.1.9", "10.0.2.1-10.0.2.9"]

[[subnet]]
network = "2001:db8:1::/64"
prefix-pools = [{{ prefix = "2001:db8:1000::/40", length = 56 }}]
options = {{ dns-servers = ["2001:db8:1::53", "2001:db8:1::54"] }}

[[class]]
name = "phones"
vendor-class = "Acme, Inc."
user-class = ["a,b", "c"]
sends = {{ client-architecture = [7, 9], hostname = "cam-*" }}
options = {{ routers = "" }}

[[reservation]]
mac = ["{MAC}", "02:00:00:00:00:02"]
address = ["10.0.0.9", "2001:db8:1::9"]
name = "Büro"
"""


@pytest.fixture
def cluster():
    return Cluster()


def listed(cluster, form, about=None):
    return cluster.run(1, "config-entries", form=form, about=about or "")["entries"]


def test_every_value_means_the_same_after_its_text_is_entered_again(cluster):
    cluster.run(0, "config-apply", toml=POLICY)
    for form in FORMS:
        assert listed(cluster, form)
        for entry in listed(cluster, form):
            assert cluster.run(0, "set-entry", form=form, key=entry["key"], values=entry["values"])["changes"] == []
    assert listed(cluster, "reservation", "02-00-00-00-00-02")[0]["values"]["address"] == "10.0.0.9, 2001:db8:1::9"
    assert listed(cluster, "reservation", "02:00:00:00:00:03") == []


def test_only_the_given_fields_and_options_change(cluster):
    cluster.run(0, "config-apply", toml=POLICY)
    (before,) = listed(cluster, "class")
    values = {"name": "cameras", "user-class": "", "sends": {"hostname": ""}, "options": {"ntp-servers": "10.0.0.5"}}
    cluster.run(0, "set-entry", form="class", key=before["key"], values=values)
    assert [entry["values"] for entry in listed(cluster, "class")] == [
        {
            "name": "cameras",
            "vendor-class": "Acme, Inc.",
            "sends": {"client-architecture": "7, 9"},
            "options": {"routers": '""', "ntp-servers": "10.0.0.5"},
        }
    ]
    cluster.run(0, "set-entry", form="reservation", key=f"reservation {MAC}", remove=True)
    assert "::9" not in cluster.run(1, "config-show")["toml"]


def test_an_added_class_goes_last_and_a_renamed_one_stays(cluster):
    for name in "bca":
        cluster.run(0, "set-entry", form="class", values={"name": name, "user-class": name})
    cluster.run(0, "set-entry", form="class", key="class b", values={"name": "z"})
    assert [each.name for each in cluster.hosts[2].node.config.policy.classes] == ["z", "c", "a"]
    cluster.run(0, "set-entry", form="class", key="class a", position=0)
    assert [each.name for each in cluster.hosts[2].node.config.policy.classes] == ["a", "z", "c"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("request_", "message"),
    [
        ({"form": "subnet", "values": {"name": "x"}}, "network: is required"),
        ({"form": "subnet", "values": {"network": "10.0.0.0/20"}}, "exists already"),
        ({"form": "subnet", "values": {"network": "10.9.0.0/24", "ranges": "10.9.0.1-x"}}, "^ranges: "),
        ({"form": "subnet", "values": {"network": "10.9.0.0/24", "interface": "eth0"}}, "not a shared setting"),
        ({"form": "subnet", "key": "subnet 10.9.0.0/24", "values": {"name": "x"}}, "may have been removed"),
        ({"form": "class", "values": {"name": "x", "user-class": '["x'}}, "^user-class: .*TOML"),
        ({"form": "class", "values": {"name": "x", "user-class": "[1979-05-27]"}}, "^user-class: .*date"),
        ({"form": "class", "values": {"name": "x", "options": {"routers": "x"}}}, "^options.routers: "),
        ({"form": "class", "values": {"name": 7}}, "must be text"),
        ({"form": "class", "key": "subnet 10.0.0.0/20", "remove": True}, "must begin with"),
        ({"form": "reservation", "values": {"mac": "02:00:00:00:00:07", "address": "10.0.0.9"}}, "^address: 10.0.0.9"),
        ({"form": "reservation", "values": {"mac": MAC, "address": "10.0.0.8"}}, "^mac: .* has a reservation already"),
        ({"form": "reservation", "values": {"mac": "02:00:00:00:00:07", "hostname": "a b"}}, "^hostname: "),
        ({"form": "subnet", "values": {"network": "10.9.0.0/24", "ranges": "10.9.0.9-10.9.0.1"}}, "^ranges: "),
        ({"form": "subnet", "values": {"network": "10.9.0.0/24", "ranges": "10.8.0.1-10.8.0.9"}}, "^ranges: "),
        ({"form": "subnet", "values": {"network": "10.0.4.0/24"}}, "^network: .*overlaps"),
        ({"form": "subnet", "values": {"network": "10.0.0.0/16"}}, "^network: .*overlaps"),
        ({"form": "subnet", "values": {"network": "10.9.0.0/24", "only": "nobody"}}, "^only: "),
        ({"form": "global", "values": {"store.history": "7"}}, "^store.history: 7 has no unit; write 7d"),
        ({"form": "global", "values": {"dhcp.lease-time": "soon"}}, "^dhcp.lease-time: "),
        ({"form": "hooks"}, "must be one of"),
    ],
)
def test_bad_input_names_its_field_and_changes_nothing(cluster, request_, message):
    version = cluster.run(0, "config-apply", toml=POLICY)["version"]
    with pytest.raises(RequestError, match=message):
        cluster.run(0, "set-entry", **request_)
    assert cluster.run(0, "config-show")["version"] == version


@pytest.mark.parametrize(
    ("values", "stored"),
    [
        ({"vendor-class": "Cisco Systems, Inc. IP Phone"}, 'vendor-class = "Cisco Systems, Inc. IP Phone"'),
        ({"user-class": '["a", "b"]'}, 'user-class = ["a", "b"]'),
        ({"sends": {"hostname": "a, b"}}, 'hostname = "a, b"'),
        ({"sends": {"client-architecture": "7, 9"}}, "client-architecture = [7, 9]"),
        ({"name": "[IoT] Plug"}, 'name = "[IoT] Plug"'),
        ({"name": '"Big" TV'}, r'name = "\"Big\" TV"'),
        ({"name": "' 80s '"}, "name = \"' 80s '\""),
        ({"name": '"Big"'}, r'name = "\"Big\""'),
    ],
)
def test_text_is_stored_reviewed_and_shown_as_it_was_typed(cluster, values, stored):
    answer = cluster.run(0, "set-entry", form="class", values={"name": "x", "mac-prefix": "02:00", **values})
    assert stored in cluster.run(0, "config-show")["toml"]
    assert values.items() <= listed(cluster, "class")[0]["values"].items()
    (typed,) = values.get("sends", values).values()
    assert typed in [field["after"] for field in answer["changes"][0]["fields"]]


@pytest.mark.parametrize(("text", "is_warned"), [("a, b", True), ('["a", "b"]', False), ("a", False)])
def test_a_matched_text_that_may_be_meant_as_a_list_is_warned_of(cluster, text, is_warned):
    answer = cluster.run(0, "set-entry", form="class", values={"name": "x", "vendor-class": text}, dry_run=True)
    assert ("is one text" in str(answer["warnings"])) is is_warned


def test_a_renamed_class_frees_its_name(cluster):
    cluster.run(0, "set-entry", form="class", values={"name": "room #2", "user-class": "a"})
    cluster.run(0, "set-entry", form="class", key="class room #2", values={"name": "room"})
    assert [entry["key"] for entry in listed(cluster, "class")] == ["class room"]


def test_a_new_setting_appears_in_its_form(monkeypatch):
    monkeypatch.setitem(FORMS["subnet"], "colour", Setting("colour", Choice("red", "blue"), "red", "Its hue"))
    field = describe_forms()["forms"]["subnet"]["fields"][-1]
    assert (field["name"], field["help"], field["choices"]) == ("colour", "Its hue", ["red", "blue"])
