"""Which messages the operator of a pair gets, in virtual time."""

import logging

import pytest

from ddhcp.daemon.alerts import service
from ddhcp.daemon.alerts.episodes import Alert, Episodes
from ddhcp.daemon.alerts.messages import compose
from ddhcp.daemon.alerts.outbox import MAX_PER_HOUR, MAX_UNANSWERED, PARTLY_SENT, UNANSWERED, Outbox
from ddhcp.daemon.health.occurrences import finding
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.settings import parse
from support.api_host import Host
from support.virtual_lan import VirtualLan

PHONE, MAIL = "json://127.0.0.1/phone", "json://127.0.0.1/mail"


class Site:
    """A pair whose servers both send to two destinations, of which those in ``broken`` fail."""

    def __init__(self, directory):
        self.lan, self.directory = VirtualLan(lease_time_s=900, heartbeat_s=5, name="dhcp"), directory
        self.lan.arrive(4)
        self.hosts, self.broken, self.inbox = {}, set(), {PHONE: [], MAIL: []}
        self.error = "timed out"
        self.urls = directory / "urls"
        self.urls.write_text(f"{PHONE}\n{MAIL}\n")
        self.urls.chmod(0o600)
        for number in (0, 1):
            self._attach(number)

    def _attach(self, number):
        host = self.hosts[number] = Host(self.lan, number)
        log, store = EventLog(logging.NullHandler(), logging.INFO), self.directory / f"leases{number}"
        host.api.health.alerts = service.Alerts(
            host.node, host.api.health, log, None, lambda work: settled(work()), store, lambda: self.lan.now
        )
        host.api.health.alerts.configure(parse(f'alerts.url-file = "{self.urls}"'.encode(), "lan.toml"))

    def deliver(self, jobs):
        for url, message in jobs:
            if url not in self.broken:
                self.inbox[url].append(message)
        return [self.error if url in self.broken else "" for url, _ in jobs]

    def end(self, number, how="kill"):
        getattr(self.lan, how)(number)
        del self.hosts[number]

    def start(self, number):
        self.lan.start(number)
        self._attach(number)

    def wait(self, seconds):
        """Let time pass, and return the headings of the new messages on the phone."""
        before = len(self.inbox[PHONE])
        for _ in range(seconds // 5):
            self.lan.run_for(5.001)
            for host in self.hosts.values():
                host.uptime_s += 5
                host.api.health.alerts.run(self.lan.now)
        return [each.title.partition(": ")[2].partition(" (")[0] for each in self.inbox[PHONE][before:]]


@pytest.fixture
def site(tmp_path, monkeypatch):
    made = Site(tmp_path)
    monkeypatch.setattr(service, "deliver", made.deliver)
    return made


@pytest.mark.slow
@pytest.mark.parametrize(("how", "away_s"), [("kill", 60), ("stop", 60), ("kill", 1000)])
def test_a_lost_partner_yields_one_message_and_its_return_another(site, how, away_s):
    assert site.wait(60) == []
    site.end(1, how)
    assert site.wait(60) == ["Server missing"]
    if away_s > 60:
        site.lan.declare_down(1, at=0)
    assert site.wait(away_s) == []
    site.start(1)
    assert site.wait(60) == ["Resolved: Server missing"]
    assert site.wait(900) == []
    assert not any("more)" in each.title for each in site.inbox[PHONE])


@pytest.mark.first_case_quick
@pytest.mark.parametrize("how", ["kill", "stop"])
def test_a_short_restart_sends_nothing(site, how):
    site.end(1, how)
    assert site.wait(20) == []
    site.start(1)
    assert site.wait(200) == []


@pytest.mark.parametrize("ends_wait", [False, True])
def test_a_retired_partner_is_not_reported_as_back(site, ends_wait):
    site.end(1)
    assert site.wait(200) == ["Server missing"]
    survivor = site.hosts[0]
    survivor.ask("retire", node=survivor.ask("peers")["peers"][0]["address"])
    if ends_wait:
        survivor.ask("end-wait")
    assert site.wait(60) == ["Server retired"]
    problems = {each["name"]: each["text"] for each in survivor.ask("status")["problems"]}
    assert "there is no failover" in problems["no-peers"]


def test_a_restart_neither_repeats_nor_loses_a_message(site):
    site.broken = {MAIL}
    site.end(1)
    assert site.wait(60) == ["Server missing"]
    site.end(0)
    site.broken = set()
    site.start(0)
    assert site.wait(300) == []
    assert len(site.inbox[MAIL]) == 1
    site.start(1)
    assert site.wait(60) == ["Resolved: Server missing"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("content", ["", "[1]", '{"sent": 1}', '{"sent": [["newer", "", "", "", 1.0, false, 0.0]]}'])
def test_an_unreadable_state_is_ignored(site, content):
    site.end(0)
    (site.directory / "leases0.alerts").write_text(content)
    site.start(0)
    site.hosts[0].store_error = "full"
    assert site.wait(150) == ["Leases cannot be stored"]


def test_a_failed_delivery_is_shown_and_retried(site):
    site.broken = {MAIL}
    site.hosts[0].store_error = "full"
    assert site.wait(90) == ["Leases cannot be stored", "Alerts not delivered"]
    assert "URL 2 (json): timed out" in str(site.hosts[0].ask("status")["problems"])
    site.broken = set()
    assert site.wait(200) == ["Resolved: Alerts not delivered"]
    assert site.inbox[MAIL] == site.inbox[PHONE][:1]


@pytest.mark.parametrize("error", [PARTLY_SENT, UNANSWERED])
def test_a_restart_resolves_no_failed_delivery_and_repeats_nothing_that_has_arrived(site, error):
    site.broken, site.error = {MAIL}, error
    site.end(1)
    assert site.wait(120) == ["Server missing", "Alerts not delivered"]
    site.end(0)
    site.broken = set()
    site.start(0)
    assert site.wait(200) == []
    assert site.inbox[MAIL] == []
    site.hosts[0].ask("test-alert")
    assert site.wait(60) == ["Resolved: Alerts not delivered"]


@pytest.mark.slow
def test_flapping_is_bounded_and_delays_no_other_finding(site):
    for error in ["full", None] * 10:
        site.hosts[0].store_error = error
        site.wait(50)
    assert len(site.inbox[PHONE]) == MAX_PER_HOUR
    assert "keeps changing" in site.inbox[PHONE][-1].body
    site.end(1)
    assert site.wait(60) == ["Server missing"]
    assert site.wait(2700) == ["Resolved: Leases cannot be stored"]


def test_an_unusable_file_is_reported_and_the_earlier_urls_stay(site):
    site.urls.write_text("nonsense")
    with pytest.raises(ValueError, match="URL 1 is no URL"):
        site.hosts[0].ask("test-alert")
    assert site.wait(40) == ["Alerts not delivered"]
    site.urls.write_text(PHONE)
    assert site.hosts[0].ask("test-alert")["destinations"] == [{"name": "URL 1 (json)", "error": None}]
    assert site.wait(40) == ["Resolved: Alerts not delivered"]


def test_an_ntfy_url_without_a_topic_is_reported_before_it_is_needed(site):
    site.urls.write_text(f"{PHONE}\nntfy://localhost")
    site.end(0)
    site.start(0)
    assert "URL 2 (ntfy): an ntfy URL needs a host and a topic" in str(site.hosts[0].ask("status")["problems"])


@pytest.mark.parametrize(
    ("is_alone", "store_error", "opening"),
    [
        (True, None, "Known and new devices get addresses.\n"),
        (False, "full", "Devices get no addresses from this server, but a partner still runs"),
        (True, "full", "Devices get no addresses from this server, and no partner"),
    ],
)
def test_a_message_first_says_whether_devices_are_served(site, is_alone, store_error, opening):
    if is_alone:
        site.end(1)
    site.hosts[0].store_error = store_error
    assert site.wait(60)
    assert site.inbox[PHONE][-1].body.startswith(opening)


def sent(*phases):
    """Return what is sent while the findings of each phase are present for 20 seconds."""
    episodes, looks = Episodes(), [phase for phase in phases for _ in range(4)]
    return [x for at, found in enumerate(looks) for x in episodes.observe(found, 30, 5.0 * at, 5.0 * at).to_send]


def test_a_crash_loop_is_reported_once():
    assert len(sent(*[[finding("peer-missing", "gone")], []] * 10)) == 1


def test_a_warning_that_becomes_failing_is_sent_again_once():
    warning, failing = ([finding("pool-full", "full", is_failing=each)] for each in (False, True))
    assert [each.level for each in sent(warning, warning, failing, warning, failing)] == ["warning", "failing"]


def test_a_consequence_is_sent_if_it_outlasts_its_cause():
    both = [finding("peer-missing", "gone"), finding("leases-unreplicated", "alone")]
    assert [each.text for each in sent(both, both, both[1:], both[1:])] == ["gone", "gone", "alone"]


@pytest.mark.parametrize("absence", ["peer-missing", "no-peers"])
def test_a_finding_that_vanishes_with_the_partner_is_not_resolved(absence):
    lone, gone = [finding("subnet-not-redundant", "lone")], [finding(absence, "gone")]

    def is_resolved(*phases):
        return any(each.has_ended and each.text == "lone" for each in sent(lone, lone, *phases))

    assert not is_resolved(*[gone] * 20, [], [], lone)
    assert is_resolved(gone, *[[]] * 6)


@pytest.mark.parametrize(
    ("error", "attempts"), [(f"{PARTLY_SENT} (SMTP status 550)", 1), (UNANSWERED, MAX_UNANSWERED), ("timed out", 24)]
)
def test_only_a_message_that_reached_nobody_is_retried_without_end(error, attempts):
    outbox = Outbox([Alert("pool-full", "", "warning", "full", 0.0)])
    made = 0
    for hour in range(24):
        if due := outbox.due(3600.0 * hour):
            outbox.on_result(due, error, 3600.0 * hour)
            made += 1
    assert (made, outbox.error) == (attempts, error)


def test_messages_that_some_recipients_refuse_count_towards_the_hourly_limit():
    outbox = Outbox([])
    alert = Alert("pool-full", "", "warning", "full", 0.0)
    for second in range(MAX_PER_HOUR):
        outbox.add([alert])
        assert outbox.due(second) == [alert]
        outbox.on_result([alert], PARTLY_SENT, second)
    outbox.add([alert])
    assert outbox.due(3000) == []


def test_thousands_of_subjects_make_one_short_message():
    found = [finding("pool-full", "full", subjects=[f"net\n{number}" for number in range(2000)])]
    message = compose("attic", sent(found, found), ())
    assert message.title == "[ddhcp] attic: No free address (net 0, net 1, net 2, net 3 and 1,996 more)"
    assert len(message.body) < 200
