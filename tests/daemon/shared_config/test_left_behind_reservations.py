"""After a LAN's move, the reservations in the old network can be labelled and corrected, and a slip loses none."""

import pytest

from ddhcp.daemon.api.arguments import RequestError
from support.cluster import PHONE, PRINTER, pass_time
from support.served_cluster import ServedCluster

OLD = f"""
subnet = [{{ network = "10.7.0.0/24" }}]
reservation = [
    {{ mac = "{PRINTER}", address = "10.7.0.21" }},
    {{ mac = "{PHONE}", address = "10.7.0.22", name = "Floor 2: camera" }},
]
"""


@pytest.fixture
def cluster():
    with ServedCluster() as made:
        made.run(0, "config-apply", toml=OLD)
        made.run(0, "config-apply", toml=OLD.replace("10.7.0.0/", "10.8.0.0/"))
        assert len(inactive(made)) == 2
        yield made


def inactive(cluster):
    return cluster.hosts[0].shared_config.inactive()


def test_a_label_may_have_a_colon(cluster):
    cluster.run(0, "reserve-host", mac=PRINTER, label="Floor 1: printer")
    cluster.run(0, "reserve-host", mac=PHONE, label="Camera")
    assert [row["label"] for row in cluster.run(0, "reservations")["shared"]] == ["Floor 1: printer", "Camera"]


@pytest.mark.parametrize(
    ("edit", "words"), [({"address": "10.9.0.21"}, "is in no subnet"), ({"classes": ["unknown"]}, "no class")]
)
def test_an_edit_adds_no_fault(cluster, edit, words):
    with pytest.raises(RequestError, match=words) as refused:
        cluster.run(0, "reserve-host", mac=PRINTER, **edit)
    assert refused.value.key == f"reservation {PRINTER}"


def test_a_class_whose_range_is_left_behind_can_be_edited_but_not_to_another_such_range(cluster):
    marked = "# Not in force on this server, which apply accepts: class a"
    table = 'class = [{ name = "a", vendor-class = "a", ranges = "10.7.0.50-10.7.0.60" }]'
    cluster.run(0, "config-merge", toml=f"{marked}\n{table}")
    assert "class a" in inactive(cluster)
    cluster.run(0, "set-entry", form="class", key="class a", values={"lease-time": "2h"})
    with pytest.raises(RequestError, match="in no subnet"):
        cluster.run(0, "set-entry", form="class", key="class a", values={"ranges": "10.9.0.50-10.9.0.60"})


@pytest.mark.parametrize("is_export_old", [False, True])
def test_the_editor_refuses_one_address_for_two_reservations(cluster, is_export_old):
    shown = cluster.run(0, "config-show")["toml"]
    corrected = shown.replace("10.7.0.", "10.8.0.")
    if is_export_old:
        cluster.run(0, "config-apply", toml=corrected)
    with pytest.raises(RequestError, match=r"10\.8\.0\.22") as refused:
        cluster.run(0, "config-apply", toml=corrected.replace("10.8.0.21", "10.8.0.22"))
    assert refused.value.problems[0]["line"]
    cluster.run(0, "config-apply", toml=corrected)
    assert not inactive(cluster)


def test_the_editor_refuses_a_mistyped_correction_but_takes_other_edits(cluster):
    shown = cluster.run(0, "config-show")["toml"]
    with pytest.raises(RequestError, match="21 is in no subnet"):
        cluster.run(0, "config-apply", toml=shown.replace("10.7.0.21", "10.9.0.21"))
    cluster.run(0, "config-apply", toml=shown.replace("Floor 2", "Floor 3"))
    cluster.run(0, "config-apply", toml='subnet = [{ network = "10.8.0.0/24" }]', prune=True)
    cluster.run(0, "config-apply", toml=shown)  # as from a backup
    assert len(inactive(cluster)) == 2


@pytest.mark.parametrize(
    ("body", "about"),
    [
        ({"form": "reservation", "key": f"reservation {PRINTER}", "values": {"address": "x"}}, "address"),
        ({"form": "subnet", "values": {"network": "10.6.0.0/24", "options": {"routers": "x"}}}, "options.routers"),
        ({"form": "global", "values": {"dhcp.lease-time": "x"}}, "dhcp.lease-time"),
    ],
)
def test_a_refused_form_names_its_field(cluster, body, about):
    error = cluster.api("PATCH", "/config/entries", body, status=400)["error"]
    assert error["about"] == about
    assert error["text"].startswith(f"{about}: ")


@pytest.mark.slow
def test_a_reservation_whose_class_was_removed_meanwhile_can_be_labelled(cluster):
    cluster.run(0, "config-merge", toml='class = [{ name = "a", vendor-class = "a" }]')
    cluster.isolate(1)
    cluster.run(1, "config-remove", keys=["class a"])
    cluster.run(0, "reserve-host", mac=PRINTER, classes=["a"])
    cluster.isolate(None)
    pass_time(cluster, 90)
    assert "no class" in inactive(cluster)[f"reservation {PRINTER}"]
    assert cluster.run(0, "reserve-host", mac=PRINTER, label="Floor 1: printer")["counts"]["changed"] == 1


def test_an_edit_that_breaks_a_reservation_does_not_blame_the_devices_reservation_in_another_subnet():
    first = f'reservation = [{{ mac = "{PRINTER}", address = "10.7.0.21" }}]'
    elsewhere = f'{{ mac = ["{PHONE}", "{PRINTER}"], address = "10.8.0.21" }}'
    rival = '{ mac = "02:00:00:00:00:00", address = "10.7.0.21" }'
    subnets = 'subnet = [{ network = "10.7.0.0/24" }, { network = "10.8.0.0/24" }]\n'
    with ServedCluster() as cluster:
        cluster.run(0, "config-apply", toml=subnets + first)
        with pytest.raises(RequestError, match=r"10\.7\.0\.21 is taken"):
            cluster.run(0, "config-merge", toml=f"reservation = [{elsewhere}, {rival}]")
