"""Ordering of effects under disk and link failures, tested with a model driver."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core.effects import (
    Effect,
    ForgetBlock,
    ForgetLease,
    Log,
    ProlongLease,
    RunHook,
    SaveLease,
    SendDhcp,
    SendDhcp6,
    SendMulticast,
    SendUnicast,
    StoreEffect,
)  # fmt: skip
from ddhcp.core.events import SendFailed
from ddhcp.core.outbox import GRANTED, GRANTED6, Outbox
from ddhcp.core.records import StoredLease

pytestmark = pytest.mark.interpreted  # mypyc forbids the subclass below; the effect runner's tests cover that build

ADDRESSES = st.integers(1, 4)


class Driver(Outbox):
    """An outbox with a disk and link that fail on demand. ``executed`` lists sends, logs and hooks in order."""

    def __init__(self) -> None:
        super().__init__(True)
        self.executed: list[Effect] = []
        self.in_flight: tuple[list[StoreEffect], list[Effect]] | None = None
        self.unwritten: list[StoreEffect] = []
        self.on_disk: dict[int, StoredLease] = {}
        self.link_works = True
        self.withheld_count = 0

    def send(self, effect: Effect, now: float) -> None:
        if isinstance(effect, SendMulticast) and not self.link_works:
            self.claims_unsent()
            return
        self.executed.append(effect)
        if isinstance(effect, SendDhcp) and effect.binding is not None:
            lease = self.on_disk.get(effect.binding)
            assert lease is not None, "acknowledged, but not on disk"
            assert lease.expires_at >= float(effect.payload), "the stored lease is shorter than the ACK's"

    def tell(self, effect: Log) -> None:
        self.executed.append(effect)

    def call(self, effect: RunHook) -> None:
        self.executed.append(effect)

    def withheld(self) -> None:
        self.withheld_count += 1

    def is_all_written(self) -> bool:
        return self.in_flight is None and not self.unwritten

    def stopped(self) -> None:
        raise AssertionError

    def begin(self) -> None:
        if self.in_flight is None and (batch := self.take_batch()) is not None:
            self.in_flight = (self.unwritten + batch[0], batch[1])
            self.unwritten = []

    def end(self, *, is_ok: bool) -> None:
        if self.in_flight is None:
            return
        (rows, waiting), self.in_flight = self.in_flight, None
        if is_ok:
            for row in rows:
                assert isinstance(row, SaveLease)
                self.on_disk[row.lease.address] = row.lease
            self.saved(rows)
            self.written(waiting, 0.0)
        else:
            self.unwritten = rows
            if self.failed(waiting)[1]:
                self.claims_unsent()


def lease(address: int, number: int) -> SaveLease:
    return SaveLease(StoredLease(address, b"i", bytes(16), "leased", float(number)))


def ack(address: int, number: int) -> SendDhcp:
    return SendDhcp("client0", b"%d" % number, 1, address, 68, None, durable=True, binding=address)


class EffectFactory:
    """Builds the numbered effects of grants, renewals and announcements."""

    def __init__(self) -> None:
        self.number = 0
        self.latest: dict[int, int] = {}

    def granted(self, address: int) -> list[Effect]:
        self.number += 1
        self.latest[address] = self.number
        fields = {"number": self.number}
        return [
            lease(address, self.number), ack(address, self.number), Log(20, GRANTED, fields),
            RunHook(("lease", str(self.number))),
        ]  # fmt: skip

    def renewed(self, address: int, *, after_claim: int = 0) -> list[Effect]:
        if address not in self.latest:
            return []
        return [ProlongLease(address, after_claim), ack(address, self.latest[address])]

    def claimed(self, *, durable: bool) -> list[Effect]:
        self.number += 1
        return [SendMulticast(b"%d" % self.number, durable)]


@st.composite
def _steps(draw: st.DrawFn) -> list[tuple[str, int]]:
    kinds = st.sampled_from(["grant", "renew", "claim", "refresh", "begin", "ok", "fail", "link-down", "link-up"])
    return draw(st.lists(st.tuples(kinds, ADDRESSES), max_size=40))


def run_steps(steps: list[tuple[str, int]]) -> Driver:
    driver, factory = Driver(), EffectFactory()
    for kind, address in steps:
        if kind == "grant":
            driver.perform(factory.granted(address), 0.0)
        elif kind == "renew":
            driver.perform(factory.renewed(address), 0.0)
        elif kind in ("claim", "refresh"):
            driver.perform(factory.claimed(durable=kind == "claim"), 0.0)
        elif kind == "begin":
            driver.begin()
        elif kind in ("ok", "fail"):
            driver.end(is_ok=kind == "ok")
        else:
            driver.link_works = kind == "link-up"
    return driver


@given(_steps())
def test_a_lease_is_persisted_before_its_ack_is_sent(steps: list[tuple[str, int]]) -> None:
    """``Driver.send`` asserts the order. A grant is logged at most once, and only if its ACK was sent."""
    driver = run_steps(steps)
    told = [effect.fields["number"] for effect in driver.executed if isinstance(effect, Log)]
    sent = {int(effect.payload) for effect in driver.executed if isinstance(effect, SendDhcp)}
    assert len(told) == len(set(told))
    assert set(told) <= sent


@given(_steps())
def test_without_failures_all_effects_run_in_order(steps: list[tuple[str, int]]) -> None:
    calm = [step for step in steps if step[0] not in ("fail", "link-down")]
    driver = run_steps(calm)
    for _ in range(2):
        driver.begin()
        driver.end(is_ok=True)
    assert driver.withheld_count == 0
    granted = sum(kind == "grant" for kind, _ in calm)
    assert sum(isinstance(effect, RunHook) for effect in driver.executed) == granted
    durable = [int(effect.data) for effect in driver.executed if isinstance(effect, SendMulticast) and effect.durable]
    assert durable == sorted(durable)
    assert len(durable) == sum(kind == "claim" for kind, _ in calm)


def test_an_ack_is_withheld_if_its_claim_announcement_failed() -> None:
    driver, factory = Driver(), EffectFactory()
    driver.link_works = False
    driver.perform([*factory.claimed(durable=True), *factory.granted(1)], 0.0)
    driver.begin()
    driver.end(is_ok=True)
    assert driver.executed == []
    assert driver.withheld_count == 1


@pytest.mark.parametrize("is_durable", [False, True])
def test_a_leaseack_is_withheld_if_its_claim_announcement_failed(is_durable: bool) -> None:
    driver, factory = Driver(), EffectFactory()
    driver.link_works = False
    leaseack = SendUnicast(b"leaseack", bytes(16), durable=True, binding=1)
    driver.perform([*factory.claimed(durable=is_durable), lease(1, 1), leaseack], 0.0)
    driver.begin()
    driver.end(is_ok=True)
    assert driver.executed == []
    assert driver.withheld_count == 1


def test_durable_announcements_keep_their_order_between_commits() -> None:
    """Peers apply the last announcement received."""
    driver, factory = Driver(), EffectFactory()
    driver.perform(factory.granted(1), 0.0)
    driver.begin()
    driver.perform(factory.claimed(durable=True), 0.0)
    driver.end(is_ok=True)
    driver.perform(factory.claimed(durable=True), 0.0)
    driver.begin()
    driver.end(is_ok=True)
    assert [effect.data for effect in driver.executed if isinstance(effect, SendMulticast)] == [b"2", b"3"]


def test_a_renewal_does_not_overtake_the_announcement_it_depends_on() -> None:
    """Renewals that depend on nothing pending do not wait for the disk."""
    driver, factory = Driver(), EffectFactory()
    driver.perform([*factory.claimed(durable=True), *factory.granted(1)], 0.0)
    driver.begin()
    driver.end(is_ok=True)
    driver.perform([lease(2, 2), *factory.claimed(durable=True)], 0.0)
    driver.perform(factory.renewed(1, after_claim=1), 0.0)
    driver.perform(factory.renewed(1, after_claim=2), 0.0)
    driver.begin()
    driver.perform(factory.renewed(1, after_claim=2), 0.0)
    driver.end(is_ok=True)
    driver.begin()
    driver.end(is_ok=True)
    driver.perform(factory.renewed(1, after_claim=2), 0.0)
    kinds = [type(effect) for effect in driver.executed if isinstance(effect, SendMulticast | SendDhcp)]
    assert kinds == [SendMulticast, SendDhcp, SendDhcp, SendMulticast, SendDhcp, SendDhcp, SendDhcp]


def test_withheld_acks_cause_no_log_entry_or_hook() -> None:
    driver, factory = Driver(), EffectFactory()
    driver.link_works = False
    driver.perform([*factory.granted(1), *factory.claimed(durable=False), *factory.granted(2)], 0.0)
    driver.begin()
    driver.end(is_ok=True)
    assert driver.withheld_count == 2, "the queued ACK may depend on the announcement too"
    assert driver.executed == []


def test_a_failed_commit_cancels_the_announcement_waiting_for_it() -> None:
    driver, factory = Driver(), EffectFactory()
    driver.perform([lease(1, 1), *factory.claimed(durable=True), *factory.granted(2)], 0.0)
    driver.begin()
    driver.perform(factory.granted(3), 0.0)
    driver.end(is_ok=False)
    driver.begin()
    driver.end(is_ok=True)
    assert driver.executed == []
    assert driver.withheld_count == 1, "the ACK queued during the failed commit"
    driver.perform(factory.renewed(3), 0.0)
    assert len(driver.executed) == 1, "nothing waits any more"


def test_the_commit_of_an_earlier_row_does_not_release_the_ack_of_a_later_one() -> None:
    driver = run_steps([("grant", 1), ("begin", 1), ("grant", 1), ("ok", 1), ("renew", 1)])
    assert [effect.payload for effect in driver.executed if isinstance(effect, SendDhcp)] == [b"1"]


@pytest.mark.parametrize("row", [lease(1, 1), ForgetLease(1)])
@pytest.mark.parametrize("binding", [1, None])
def test_every_kind_of_durable_message_waits_for_the_commit(row: StoreEffect, binding: int | None) -> None:
    driver = Driver()
    messages = [
        SendUnicast(b"leaseack", bytes(16), True, binding),
        SendDhcp6("client0", b"reply", 1, 546, True, binding),
        Log(20, GRANTED6, {}),
        RunHook(("lease6",)),
    ]
    driver.perform([row, *messages], 0.0)
    assert driver.executed == []
    assert driver.take_batch() == ([row], messages)


def test_rows_are_committed_although_nothing_waits_for_them() -> None:
    driver = Driver()
    driver.perform([ForgetBlock(1)], 0.0)
    assert driver.take_batch() == ([ForgetBlock(1)], [])
    assert driver.take_batch() is None


def test_a_failed_announcement_withholds_only_what_grants_a_lease() -> None:
    driver, factory = Driver(), EffectFactory()
    release = RunHook(("release",))
    segment = SendUnicast(b"sync", bytes(16), durable=True)
    leaseack = SendUnicast(b"leaseack", bytes(16), durable=True, binding=1)
    driver.link_works = False
    driver.perform([release, lease(1, 1), segment, leaseack, *factory.claimed(durable=False), ack(1, 1), release], 0.0)
    assert driver.executed == [release, release]
    driver.begin()
    driver.end(is_ok=True)
    assert driver.executed == [release, release, segment]
    assert driver.withheld_count == 2


def test_the_next_ack_after_a_failed_commit_is_sent() -> None:
    driver = run_steps([("grant", 1), ("begin", 1), ("grant", 2), ("fail", 1), ("begin", 1), ("ok", 1)])
    assert [effect.payload for effect in driver.executed if isinstance(effect, SendDhcp)] == [b"2"]


def test_a_failed_commit_tells_the_node_how_many_announcements_have_left() -> None:
    driver = run_steps([("grant", 1), ("claim", 1), ("begin", 1), ("ok", 1)])
    claim = SendMulticast(b"claim", durable=True)
    assert driver.failed([claim]) == (1, SendFailed(1))
    driver.node_was_reset()
    assert driver.failed([claim]) == (1, SendFailed(0))
