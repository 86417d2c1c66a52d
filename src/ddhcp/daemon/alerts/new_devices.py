"""Decide which devices are new, and which server announces them to the operator.

Every lease that this node stores, also as a replica, makes its device known. An unknown device is new only if this node
has heard it ask for offers. That excludes imported and synchronised leases, and renewals by a former server's clients.

Partners hear the same devices, but only one should announce each. So each server's report to its partners lists the
devices that it is about to announce, and those on the partners' lists that it has long known. If two servers list a
device, the one with the lower identity announces it. The other waits only while that partner lists the device, so no
notice is lost if the partner is dead, of an older version, or without alerts.

After each start, a server copies the devices that its partners know, one page with each report.
"""

from __future__ import annotations

import heapq
import math
import time
from collections import OrderedDict
from collections.abc import Callable, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_network
from pathlib import Path
from typing import Any, Final

from ...control_protocol.client_ids import Row, id_text, mac_within
from ...control_protocol.devices import device_id
from ...control_protocol.vendors import vendor_of
from ...core import Node, dotted
from ...core.effects import SaveLease, StoreEffect
from ...core.inspection.reach import MAX_SERVERS
from ...core.pool import FIRST_SLOT
from ...core.records import StoredLease
from ...core.state.decision_log import DISCOVERED_WITHIN_S, MAX_NAME_BYTES
from ...core.state.limits import remember
from ...dhcp import keys
from ...primitives.identifiers import NodeIdentity
from ...settings import Settings, schema
from ...settings.addresses import read_mac
from ..cluster.evidence import Evidence
from ..cluster.reports import NO_DEVICE_NEWS, DeviceNews, DevicePage, KnownDevice, age
from ..host_names import HostFinder
from ..rows import holder_text, ipv4_fields, mac_of, mac_text
from ..runtime.deferred import Deferred
from . import known_devices
from .known_devices import KNOWN_FOR_S, RESOLUTION_S, KnownDevices, NewDevice
from .service import Alerts

MAX_WAITING: Final = 4096  # devices; further ones become known without a notice
LOOK_AFTER_S: Final = 2.0  # a lease may be replicated before its client's messages are handled here
GATHER_S: Final = 30.0  # of quiet before a notice is sent; partners exchange their reports twice in this time
LONGEST_GATHERING_S: Final = 300.0
NEWS_FOR_S: Final = 900.0  # a device first seen this recently is not called known, so that a partner can announce it
SAVE_EVERY_S: Final = 600.0  # unless the waiting devices have changed
DEVICES_PER_PAGE: Final = 2000
DEVICES_PER_DATAGRAM: Final = 80  # roughly; each datagram takes a round trip
PAGE_WITHIN_S: Final = 4.0  # so that a page does not hold up the rest of its report on a slow link
LEASES_PER_STEP: Final = 500  # read in one iteration of the event loop


class NewDevices:
    """Passes the devices that get their first lease to ``alerts``. The state is saved at ``path``."""

    def __init__(
        self,
        node: Node,
        evidence: Evidence,
        alerts: Alerts,
        run_in_thread: Callable[[Callable[[], Any]], Deferred[Any]],
        path: Path | None,
        clock: Callable[[], float],
    ) -> None:
        self._node = node
        self._evidence = evidence
        self._alerts = alerts
        self._run_in_thread = run_in_thread
        self._clock = clock
        self._path = path
        sightings, waiting = ({}, []) if self._path is None else known_devices.load(self._path)
        self._known = KnownDevices(sightings)
        self._unjudged: dict[str, tuple[StoredLease, float]] = {}  # first leases with their time, by device
        self._waiting = {each: clock() for each in waiting}  # the devices that await their notice, and since when
        self._saved_waiting = waiting
        self._unread: list[tuple[bool, int]] = []  # what is left to read: (of replicas, first address)
        self._subnets: Sequence[IPv4Network | IPv6Network] = ()
        self._by_message = False
        self._is_on = False
        self._is_saving = False
        self._look_at = clock()
        self._read_at = clock()
        self._save_at = clock()
        # the copy's cursor by partner; empty when done
        self._wanted_after: OrderedDict[NodeIdentity, list[str]] = OrderedDict()
        evidence.device_news = self._news
        evidence.on_device_news = self._copy

    def configure(self, settings: Settings) -> None:
        """Apply the settings. A server whose notices would reach nobody leaves them to its partners."""
        self._by_message = settings[schema.NEW_DEVICES] and bool(self._alerts.urls)
        is_on = self._by_message or "new-device" in settings[schema.HOOK_EVENTS]
        self._subnets = settings[schema.NEW_DEVICE_SUBNETS]
        if is_on != self._is_on:
            self._read_at = self._clock()
        if not is_on:
            self._waiting.clear()
        self._is_on = is_on

    def on_row(self, effect: StoreEffect) -> None:
        """Note the device of a lease that is being stored. An unknown device is queued, to be judged as new or not."""
        if self._is_on and isinstance(effect, SaveLease):
            now = self._clock()
            device = self._note(effect.lease, now)
            if device and effect.lease.state == "leased" and len(self._unjudged) + len(self._waiting) < MAX_WAITING:
                self._unjudged[device] = (effect.lease, now)
                self._look_at = min(self._look_at, now + LOOK_AFTER_S)

    def _note(self, lease: StoredLease, now: float) -> str:
        """Remember a lease's device. Returns its identifier if it was unknown, else ""."""
        ended_ago_s = max(0.0, now - lease.expires_at)
        if lease.state not in ("leased", "released", "expired") or ended_ago_s > KNOWN_FOR_S:
            return ""
        at = time.time() - ended_ago_s
        client_id = b"" if keys.is_clone(lease.identity) else keys.client_id(lease.identity)
        own_mac = mac_text(mac_within(client_id))
        hardware = own_mac or holder_text(lease)  # alike in both families, where DHCPv6 reveals the MAC address
        is_new_hardware = self._known.note(hardware, at)
        identifier = id_text(client_id) if client_id and not own_mac else hardware
        if identifier != hardware and not self._known.note(identifier, at):
            return ""  # a known client, on whatever hardware
        if is_new_hardware:
            return hardware
        return identifier if identifier != hardware and self._device_id(lease) == identifier else ""

    def _device_id(self, lease: StoredLease) -> str:
        """Name the device of an IPv4 lease as the list of devices does."""

        def row(each: StoredLease) -> Row:
            return {**ipv4_fields(each, self._node.subnets.pool), "state": each.state, "hostname": each.hostname}

        return device_id(row(lease), map(row, self._node.inspect.running_with(lease.chaddr)))

    def deadline(self) -> float:
        """Return when :meth:`run` is next due."""
        return min(self._look_at, self._read_at, self._save_due_at())

    def run(self, now: float) -> None:
        """Read the leases once a day, announce the devices that are due, and save the state."""
        if now >= self._read_at:
            self._read_leases(now)
        if now >= self._look_at:
            self._look_at = now + LOOK_AFTER_S if self._unjudged or self._waiting else math.inf
            self._judge(now)
            self._announce_due(now)
            if list(self._waiting) != self._saved_waiting:
                self._known.must_rewrite = True
                self._save_at = now
        if self._path is not None and now >= self._save_due_at():
            self._save(self._path, now)

    def _read_leases(self, now: float) -> None:
        """Note the devices of the next batch of leases.

        A device with a long lease may not renew for months, and would otherwise be forgotten meanwhile.
        """
        if self._is_on:
            self._unread = self._unread or [(copies, at) for at in (FIRST_SLOT, 0) for copies in (True, False)]
            copies, at = self._unread.pop()
            leases, following = self._node.inspect.leases(at, LEASES_PER_STEP, copies=copies, ipv6=at >= FIRST_SLOT)
            for lease in leases:
                self._note(lease, now)
            if following is not None:
                self._unread.append((copies, following))
            if self._unread:
                return
        self._unread = []
        self._known.expire(time.time())
        self._read_at = now + RESOLUTION_S

    def _judge(self, now: float) -> None:
        hosts = HostFinder(self._node.config.policy)
        for device, (lease, at) in list(self._unjudged.items()):
            if now < at + LOOK_AFTER_S:
                break
            del self._unjudged[device]
            if self._has_asked_for_offers(lease, at) and not self._is_reserved(device, lease, hosts):
                found = self._describe(device, lease)
                if not self._subnets or (found.subnet and any(map(ip_network(found.subnet).overlaps, self._subnets))):
                    self._waiting[found] = at

    def _has_asked_for_offers(self, lease: StoredLease, leased_at: float) -> bool:
        recent = [each for each in self._node.decisions.of(lease.chaddr) if each.at >= leased_at - DISCOVERED_WITHIN_S]
        # A DISCOVER that was left to the partner has no decision, but the selection that followed has one.
        return any(each.message == "DISCOVER" or each.reason == "other-server-chosen" for each in recent)

    def _is_reserved(self, device: str, lease: StoredLease, hosts: HostFinder) -> bool:
        """Return whether a reservation is meant for this device, which then needs no notice.

        A reservation for a Wi-Fi extender's MAC address also matches the devices behind the extender. They stay new.
        """
        host = hosts.of_lease(lease)
        table = self._node.config.policy.hosts
        is_by_identifier = host is not None and mac_of(lease) not in host.hardware_addresses
        return is_by_identifier or lease.address in table.by_address or bool(table.with_mac(read_mac(device) or b""))

    def _describe(self, device: str, lease: StoredLease) -> NewDevice:
        slots = self._node.inspect.slots
        binding = slots.binding(lease) if lease.address >= FIRST_SLOT else None
        subnet = self._node.subnets.network_at(lease.address) if binding is None else slots.subnet_of(binding)
        name = lease.hostname[:MAX_NAME_BYTES].decode(errors="replace")
        return NewDevice(
            id=device,
            name="".join(filter(str.isprintable, name)),
            vendor=vendor_of(mac_text(read_mac(device) or mac_of(lease))) or "",
            address=dotted(lease.address) if binding is None else binding.text,
            subnet="" if subnet is None else str(subnet),
        )

    def _announce_due(self, now: float) -> None:
        told = self._evidence.latest
        no_news = {device for each in told.values() for device in each.report.device_news.known}
        self._settle([each for each in self._waiting if each.id in no_news])
        times = self._waiting.values()
        if not times or now < min(max(times) + GATHER_S, min(times) + LONGEST_GATHERING_S):
            return
        ahead = [each for peer, each in told.items() if peer < self._node.inspect.address and now < each.at + GATHER_S]
        theirs = {device for each in ahead for device in each.report.device_news.waiting}
        if due := [each for each, at in self._waiting.items() if now >= at + GATHER_S and each.id not in theirs]:
            self._settle(due)
            self._alerts.announce(due, by_message=self._by_message)

    def _settle(self, devices: Sequence[NewDevice]) -> None:
        for each in devices:
            del self._waiting[each]
            self._known.note_announced(each.id, time.time())

    def _news(self, partner: NodeIdentity) -> DeviceNews:
        waiting = {each.id for each in self._waiting}
        asked = {device for each in self._evidence.latest.values() for device in each.report.device_news.waiting}
        before = time.time() - NEWS_FOR_S
        known = [each for each in asked - waiting if self._known.was_known(each, before)]
        latest = self._evidence.latest.get(partner)
        told = NO_DEVICE_NEWS if latest is None else latest.report.device_news
        pages = [self._page(after, self._page_size(partner), waiting) for after in told.wanted_after[:1]]
        return DeviceNews(list(waiting), known, self._wanted_from(partner), pages)

    def _wanted_from(self, partner: NodeIdentity) -> list[str]:
        return self._wanted_after.get(partner, [""]) if self._is_on else []

    def _page_size(self, partner: NodeIdentity) -> int:
        round_trip_s = self._evidence.round_trips.seconds(partner)
        if round_trip_s <= 0:
            return DEVICES_PER_PAGE
        return min(DEVICES_PER_PAGE, DEVICES_PER_DATAGRAM * math.ceil(PAGE_WITHIN_S / round_trip_s))

    def _page(self, after: str, size: int, waiting: set[str]) -> DevicePage:
        """Return the next known devices for a partner to copy, in the order of their identifiers.

        Devices that await their notice are left out. The partner might call them known, which would cancel the notice.
        """
        sightings = self._known.sightings
        devices = heapq.nsmallest(size, (x for x in sightings if x > after and x not in waiting))
        return DevicePage(after, [KnownDevice(each, age(sightings[each].last_at, time.time())) for each in devices])

    def _copy(self, partner: NodeIdentity, news: DeviceNews) -> None:
        for page in news.pages:
            if page.after in self._wanted_from(partner):
                for each in page.devices:
                    self._known.note(each.id, time.time() - each.age / 1000)
                remember(self._wanted_after, partner, [each.id for each in page.devices[-1:]], MAX_SERVERS)
                self._save_at = self._clock()

    def _save_due_at(self) -> float:
        return self._save_at if self._path is not None and self._known.is_unsaved and not self._is_saving else math.inf

    def _save(self, path: Path, now: float) -> None:
        def done(error: Exception | None) -> None:
            self._is_saving = False
            self._known.must_rewrite |= error is not None  # a failing disk is a finding of its own

        self._save_at = now + SAVE_EVERY_S
        self._saved_waiting = list(self._waiting)
        running = self._run_in_thread(self._known.next_write(path, self._saved_waiting))
        self._is_saving = True
        running.then(done)
