"""The Overview's picture in Chromium, for meshes and mishaps that are staged in the answers of the API."""

import re

import pytest
from playwright.sync_api import expect

from support.api_host import lease
from support.browser import PHONE, chromium, gliding_devices, visit, watch_glides
from support.cluster import pass_time
from support.served_cluster import ServedCluster

pytestmark = [pytest.mark.netns, pytest.mark.slow]

COVERED_NAMES = """() => {
  document.querySelector(".trail svg").style.pointerEvents = "all";
  return [...document.querySelectorAll(".tile strong, .device")].filter((name) => {
    name.scrollIntoView({ block: "center" });
    const { x, y, width, height } = name.getBoundingClientRect();
    return document.elementFromPoint(x + width / 2, y + height / 2).closest(".trail");
  }).map((name) => name.textContent);
}"""


class Stage:
    """Answers a page with variations of what a virtual node has answered."""

    def __init__(self, page, cluster):
        self.page = page
        self._url = "http://{}:{}/".format(*cluster.address)
        self._real = {name: cluster.api("GET", f"/{name}") for name in ("status", "subnets", "nodes", "clients")}
        self.size = 5
        self.missing = set()
        self.waiting = 0
        self.leases = {}
        self.asked = set()
        page.route("**/api/v1/**", self._answer)

    def _answer(self, route):
        path = route.request.url.partition("/api/v1/")[2]
        name = path.partition("?")[0]
        if name == "events/stream":
            route.fulfill(status=503)
            return
        self.asked.add(path)
        heard = self.size - len(self.missing)
        mesh = {"nodes": self.size, "heard": heard, "missing": [], "text": f"{heard} of {self.size} nodes heard."}
        staged = {
            "status": {"mesh": mesh},
            "nodes": {"mesh": mesh, "nodes": [self._node(number) for number in range(self.size)]},
            "clients": {"clients": list(self.leases.values()), "nodes": {"waiting": self.waiting}},
        }
        route.fulfill(json=self._real[name] | staged.get(name, {}))

    def _node(self, number):
        row = self._real["nodes"]["nodes"][0] | {"name": f"mast-{number}", "address": f"fe80::{number}"}
        if number in self.missing:
            return row | {"state": "missing", "devices": None}
        return row | {"state": "heard" if number else "this node", "devices": 7}

    def put(self, name, address, number, **changes):
        """Have a device renew its lease at a node."""
        device = {"hostname": name, "client_id": name.encode().hex(), "address": address, "expires_in_s": 60}
        place = {"node": f"mast-{number}", "at": f"fe80::{number}" if number else None, "there_s": 0, "heard_ago_s": 0}
        self.leases[address] = self._real["clients"]["clients"][0] | device | place | changes

    def open(self):
        self.page.goto(self._url)
        expect(self.page.locator(".tile")).to_have_count(self.size)
        watch_glides(self.page)

    def refresh(self):
        self.page.evaluate("import('./data.js').then((data) => data.refresh(true))")

    def tile(self, number):
        return self.page.locator(f'[data-node="fe80::{number}"]')


@pytest.fixture(scope="module")
def cluster(isolated):
    with ServedCluster() as cluster:
        lease(cluster.swarm, 1, 1)
        yield cluster


@pytest.fixture(scope="module")
def browser(cluster):
    with chromium() as browser:
        yield browser


@pytest.fixture
def stage(browser, cluster):
    with visit(browser, "about:blank") as page:
        yield Stage(page, cluster)
        page.goto("about:blank")
        page.unroute_all(behavior="ignoreErrors")  # of requests that the page has abandoned


def test_only_a_later_renewal_moves_a_device(stage):
    for number, name in enumerate(("taken-over", "stale", "copied", "expired", "islander")):
        stage.put(name, f"10.0.0.{number}", 1, heard_ago_s=20)
    stage.open()
    stage.put("taken-over", "10.0.0.0", 0, heard_ago_s=None, there_s=None)
    stage.put("stale", "10.0.0.1", 2, heard_ago_s=900)
    stage.put("copied", "10.0.0.2", 0, node=None, heard_ago_s=None, there_s=None)
    stage.put("expired", "10.0.0.3", 1, expires_in_s=-1)
    stage.put("islander", "10.0.0.9", 2)
    stage.put("reported-late", "10.0.0.10", 3, there_s=900)
    stage.put("<b>guest", "10.0.0.11", 3)
    stage.refresh()
    events = stage.page.locator("#latest p")
    expect(events).to_have_text(["mast-1 → mast-2, got 10.0.0.9", "new at mast-3, got 10.0.0.11"])
    expect(stage.tile(1).locator(".mono")).to_have_text(["10.0.0.0", "10.0.0.1", "10.0.0.2"])
    expect(stage.tile(3)).to_contain_text("<b>guest")
    expect(stage.tile(3).get_by_role("link").first).to_have_attribute("href", "#/devices?node=mast-3")
    expect(stage.page.locator("#device-total")).to_have_text("6 devices")
    assert "islander" not in stage.page.evaluate("JSON.stringify([localStorage, sessionStorage])")


def test_a_roam_is_not_dated_before_the_device_was_last_seen_elsewhere(stage):
    stage.put("phone", "10.0.0.1", 1, heard_ago_s=5)
    stage.open()
    stage.put("phone", "10.0.0.1", 2, there_s=3600)
    stage.refresh()
    expect(stage.page.locator("#latest time")).to_have_text(re.compile(r"^\d+s ago"))


def test_the_arrow_of_a_roam_passes_behind_names(stage):
    stage.page.set_viewport_size(PHONE)  # so the arrow crosses two rows of tiles
    stage.page.emulate_media(reduced_motion="reduce")
    for number in range(stage.size):
        stage.put(f"phone-{number}", f"10.0.0.{number}", number)
    stage.open()
    stage.put("phone-0", "10.0.0.0", 4)
    stage.refresh()
    expect(stage.page.locator(".trail .way")).to_be_attached()
    assert stage.page.evaluate(COVERED_NAMES) == []


def test_a_device_of_unknown_place_is_counted_and_its_renewal_is_no_event(stage):
    stage.put("phone", "10.0.0.8", 0, node=None, heard_ago_s=None, there_s=None)
    stage.open()
    expect(stage.page.locator("#unplaced")).to_contain_text("1 device")
    expect(stage.page.locator("#device-total")).to_have_text("1 device")
    stage.put("phone", "10.0.0.8", 2)
    stage.refresh()
    expect(stage.tile(2)).to_contain_text("phone")
    expect(stage.page.locator("#latest li, #unplaced")).to_have_count(0)


def test_with_reduced_motion_a_roam_is_told_in_words_and_keeps_the_focus(stage):
    stage.page.emulate_media(reduced_motion="reduce")
    stage.put("phone", "10.0.0.8", 1)
    stage.open()
    stage.page.locator(".device a").focus()
    stage.put("phone", "10.0.0.8", 2)
    stage.refresh()
    expect(stage.tile(2).get_by_role("link", name="from mast-1")).to_be_focused()
    assert gliding_devices(stage.page) == []


@pytest.mark.parametrize(("size", "devices", "dots", "total"), [(40, 80, 80, "80"), (300, 1000, 0, "2,100")])
def test_a_large_mesh_has_trouble_first_and_is_one_stop_of_the_tab_key(stage, size, devices, dots, total):
    page = stage.page
    page.set_viewport_size(PHONE)
    stage.size = size
    for number in range(devices):
        stage.put(f"phone-{number}", f"10.0.{number // 250}.{number % 250}", number % size)
    stage.open()
    expect(page.locator("[data-device]")).to_have_count(dots)
    expect(page.locator("#device-total")).to_have_text(f"{total} devices")
    stage.missing = set(range(20, 40))
    expect(page.locator("#latest strong")).to_have_text(["mast-20, mast-21, mast-22 and 17 more"])
    assert gliding_devices(page) == []
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]
    page.get_by_role("link", name="Table of nodes").focus()
    for key, name in (("Tab", "mast-20: missing"), ("ArrowRight", "mast-21: missing"), ("Tab", "10.0.0.0/20")):
        page.keyboard.press(key)
        expect(page.get_by_role("link", name=name)).to_be_focused()
    stage.missing = set()
    stage.refresh()
    expect(page.locator("#latest p")).to_have_text(["back in contact", "contact lost"])


@pytest.mark.repetition
def test_only_the_paced_list_of_nodes_causes_messages_even_if_nodes_answer_slowly(stage, cluster, monkeypatch):
    stage.size = 40
    stage.waiting = 3
    stage.open()
    stage.put("slow", "10.0.0.8", 1)
    stage.waiting = 0
    expect(stage.page.locator("[data-device]")).to_have_count(1)
    pass_time(cluster, 10)  # the pause between two queries
    memos = []
    monkeypatch.setattr(cluster.swarm, "on_memo", lambda node, effect: memos.append(effect))
    for path in stage.asked:
        if not path.startswith("nodes"):
            cluster.api("GET", f"/{path}")
    assert memos == []
    cluster.api("GET", "/clients")
    assert memos != []
