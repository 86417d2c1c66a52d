"""The steps that ``--from`` adds to ``ddhcp init``, which replace another DHCP server with ddhcp.

The network should be without DHCP as briefly as possible. So :meth:`ChangeOver.convert` imports and checks everything
while the old server still runs. :meth:`ChangeOver.switch` then has the old server stop, and reads its leases once more.
``init`` starts ddhcp afterwards. Until ddhcp serves, any failure undoes the set-up.

An ``Instance`` is the files and the systemd unit of the new server. A *sign* is evidence that another DHCP server still
runs: a taken port on this machine, or an answer on the network.
"""

from __future__ import annotations

import argparse
import contextlib
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from ipaddress import IPv4Network
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING

from ..console.errors import StartError
from ..console.phrases import counted, listed
from ..ctl.daemon_client import Object
from ..daemon.health.findings import FAILING
from ..daemon.http.acceptor import Acceptor
from ..daemon.links.interfaces import Interface
from ..daemon.process.service_user import SYSTEMD
from ..settings import load, schema
from ..settings.listen_address import parse_listen
from ..store.location import is_only_imported, other_stores
from . import interruptions
from .dialogue import Dialogue
from .host import Link, candidate_interfaces, own_addresses, read_link
from .instance import Instance, provide_unit, run, write_file
from .old_files import OldFiles
from .old_server import Unit, signs_here, units_reading
from .predecessor import find_predecessor
from .server_search import answering_servers

if TYPE_CHECKING:
    from ..control_protocol import replies

# The flags for settings that the imported configuration has already.
_POLICY_FLAGS = ("range", "router", "dns", "lease_time")


class ChangeOver:
    """Replaces another DHCP server. All steps raise :class:`StartError`. ``result``: the import, for ``--json``."""

    def __init__(self, options: argparse.Namespace, instance: Instance, dialogue: Dialogue) -> None:
        self._options = options
        self._instance = instance
        self._dialogue = dialogue
        self._files = OldFiles(options, instance)
        self._interfaces: list[Interface] = []
        self._stopped: list[Unit] = []
        self._set_aside: dict[Path, Path] = {}  # where the stores of an earlier ddhcp-import have gone
        self._has_asked_to_stop = False
        self._is_old_server_off = False
        self.result: Object = {}
        self._require_fresh_start()

    def _require_fresh_start(self) -> None:
        """Refuse flags that conflict with the import, and a server that has been set up before."""
        config = self._instance.config
        directory = self._instance.store.parent
        for name in _POLICY_FLAGS:
            if getattr(self._options, name):
                flag = f"--{name.replace('_', '-')}"
                raise StartError(f"{flag} does not go with --from; change the setting afterwards: ddhcpctl config edit")
        has_data = any(directory.glob("*")) and not is_only_imported(self._instance.store)
        if has_data or self._instance.unfinished.exists():
            raise StartError(
                f"this server has been set up before; to go on with its data, leave out --from. To start over, stop "
                f"the server and remove {self._instance.file('*')} and {directory}"
            )
        if config.exists() and self._files.converted != config:
            raise StartError(f"{config} exists; add it to the files of --from, or remove it to convert them anew")

    @contextlib.contextmanager
    def undone_on_failure(self) -> Iterator[None]:
        """Restore the instance's files and the old server if the body raises, or a signal ends the command."""
        before = {path: path.read_bytes() for path in self._instance_files()}
        if is_only_imported(self._instance.store):
            self._put_aside(self._instance.store.parent)
        try:
            yield
        except BaseException:
            for number in interruptions.SIGNALS:  # a second Ctrl-C must not interrupt the undoing
                signal.signal(number, signal.SIG_IGN)
            self._undo(before)
            raise

    def _put_aside(self, path: Path) -> None:
        """Rename a file or directory to the first free name of PATH.old, PATH.old1 and so on."""
        names = (Path(f"{path}.old{number or ''}") for number in count())
        self._set_aside[path] = path.rename(next(each for each in names if not each.exists()))

    def _instance_files(self) -> list[Path]:
        return [each for each in self._instance.config.parent.glob(self._instance.file("*").name) if each.is_file()]

    def _undo(self, before: dict[Path, bytes]) -> None:
        """Stop ddhcp, start the old server again, and restore the files to their contents ``before``."""
        instance = self._instance
        # The body runs first, and then the callbacks from last to first, each even if an earlier step has failed.
        with contextlib.ExitStack() as steps:
            steps.callback(self._restore_files, before)
            for unit in self._stopped:
                steps.callback(unit.restore)
            if self._is_old_server_off:  # only then may ddhcp have been started
                if SYSTEMD.is_dir():
                    run("systemctl", "disable", instance.unit)
                    steps.callback(run, "systemctl", "reset-failed", instance.unit)
                instance.stop(instance.store, has_unit=SYSTEMD.is_dir())
        if running := [each.name for each in self._stopped if each.was_active]:
            self._dialogue.say(f"The set-up is undone, and {' and '.join(running)} was started again.")
        elif self._is_old_server_off:
            self._dialogue.warn("the set-up is undone, so nothing serves DHCP. Switch the old server on again.")
        elif self._has_asked_to_stop:
            self._dialogue.say("The set-up is undone. If you have switched the old server off, switch it on again.")

    def _restore_files(self, before: dict[Path, bytes]) -> None:
        """Remove the imported leases, bring back the stores that were put aside, and reset the instance's files."""
        self._files.discard_leases()
        for path, aside in self._set_aside.items():
            aside.rename(path)
        for path in self._instance_files():
            if path not in before:
                path.unlink()
            elif path.read_bytes() != before[path]:
                write_file(path, before[path])

    def convert(self) -> None:
        """Write the converted configuration where ``init`` takes it over, import the leases, and check both."""
        instance = self._instance
        self.result = self._files.convert()
        self._show_report()
        capture = self.result["capture"]  # compares ddhcp's answers with the old server's in a packet capture
        if capture and capture["differences"] and not self._dialogue.is_interactive:
            raise StartError("the capture shows differences, so nothing was changed; to accept them, leave it out")
        links = self._client_links()
        self._interfaces = [link.interface for link in links]
        self._warn_of_remote_subnets()
        self._import_leases(instance.config)
        self._supersede_earlier_import()
        self._require_no_earlier_ddhcp(links)
        provide_unit(_refuse_without_unit)
        for path in filter(Path.exists, (instance.config, instance.file("tsig"))):  # "tsig": the key for DNS updates
            write_file(path, path.read_bytes())  # gives the file to the service's group, which may only now exist
        instance.check()

    def _show_report(self) -> None:
        result = self.result
        if self._files.converted is None:
            subnets = counted(len(result["subnets"]) + len(result["subnets6"]), "subnet")
            self._dialogue.say(f"Converted {subnets} and {counted(result['reservations'], 'reservation')}.")
        else:
            self._dialogue.say(f"Using the configuration {self._files.converted}.")
        capture_report = result["capture"]["report"] if result["capture"] else ()
        print(*result["report"], "", *capture_report, sep="\n", file=sys.stderr)

    def _require_no_earlier_ddhcp(self, links: Sequence[Link]) -> None:
        """Refuse to go on if ``init`` would take over an earlier ddhcp's daemon or store, which cannot be undone."""
        earlier = find_predecessor(self._instance, links)
        if earlier.daemon is not None or earlier.store not in (None, self._instance.store):
            raise StartError(f"an earlier ddhcp has leases in {earlier.store or 'memory'}; stop it, and remove them")

    def _supersede_earlier_import(self) -> None:
        """Move away the lease stores that an earlier ``ddhcp-import`` wrote, and that no daemon has used."""
        interface = load(self._instance.config)[schema.SERVER_INTERFACE]
        for store in filter(is_only_imported, other_stores(self._instance.store, interface)):
            self._put_aside(store)
        for path, aside in self._set_aside.items():
            if not self._instance.store.exists():  # this import has found no leases to replace those
                raise StartError(f"ddhcp-import has put leases into {path}, but these files have none; add their file")
            self._dialogue.say(f"The leases of an earlier import are now in {aside}, which you can remove.")

    def _client_links(self) -> list[Link]:
        """Return all links that the daemon will serve.

        With imported leases, the daemon serves each link at once, even if another DHCP server answers there.
        """
        further = self.result["further_interfaces"]
        if further:
            self._dialogue.say(
                f"ddhcp will also serve {listed(further)}, where this machine has an address in an imported subnet. "
                "To leave a subnet to the old server, convert with ddhcp-import --network."
            )
        try:
            links = [read_link(name) for name in self.result["interfaces"] if name not in further]
        except StartError as error:
            raise StartError(f"{error}\nto serve other interfaces, name each with -c") from None
        links += map(read_link, further)
        if not links:
            raise StartError(
                f"name the interface to serve with -c: {', '.join(x.name for x in candidate_interfaces())}"
            )
        return links

    def _warn_of_remote_subnets(self) -> None:
        """Warn of imported subnets in which this machine has no address.

        The old server may have had an interface there. Neither its files nor a capture show that one is missing now.
        """
        addresses = own_addresses()
        # The importer's report lists some subnets already, each on a line of its own.
        reported = {line for step in self.result["next_steps"] for line in step["lines"]}
        subnets = [IPv4Network(each) for each in self.result["subnets"] if each not in reported]
        if remote := [str(subnet) for subnet in subnets if not any(address in subnet for address in addresses)]:
            self._dialogue.warn(
                f"this machine has no address in {listed(remote)}. Clients there need a relay agent, or a shared "
                "network, that leads to this machine."
            )

    def _import_leases(self, configuration: Path) -> None:
        active, skipped, forgotten = self._files.import_leases(configuration)
        self.result.update(active_leases=active, skipped_leases=skipped, forgotten_clients=forgotten)

    def switch(self) -> None:
        """Check the finished files, have the old server stop, and import its last leases."""
        instance = self._instance
        dialogue = self._dialogue
        expected = self.result["active_leases"]
        instance.check()
        if (listen := load(instance.config)[schema.HTTP_LISTEN]) is not None:
            Acceptor(parse_listen(listen)).close()  # fails now if the dashboard's port is taken
        if not expected and self._files.has_lease_file:
            dialogue.warn("read the lease file, but found no active leases to take over.")
        elif not expected:
            dialogue.warn("found no active leases, so devices may change their addresses. Name the lease file too.")
        if skipped := self.result["skipped_leases"]:
            dialogue.warn(f"leaving out {counted(skipped, 'lease')} outside the configured subnets.")
        if forgotten := self.result["forgotten_clients"]:
            dialogue.warn(f"leaving out {counted(forgotten, 'ended lease')}; ddhcp keeps the latest of each subnet.")
        if left_out := self._files.left_out:
            dialogue.warn(
                f"ddhcp leases nothing in {listed(left_out)}, so this command stops no service. If clients there need "
                "the old server, remove only the moved subnets from that server, even if the steps above name more. "
                "Otherwise stop and disable that server yourself."
            )
        dialogue.say(f"Ready to take over {counted(expected, 'active lease')}.")
        # The operator must act if the old server is on another machine, or keeps subnets or a service such as DNS.
        may_stop = not self._files.is_elsewhere and not left_out and not self.result["other_services"]
        units = units_reading(self._files.paths) if may_stop else []
        if units:
            self._stop(units)
        else:
            self._await_stop()
        self._is_old_server_off = True
        self._import_leases(instance.file("toml.old"))  # ``init`` has saved the converted configuration there
        if expected and not self.result["active_leases"]:
            raise StartError("the old server's leases vanished when it stopped; name a copy of its lease file")
        dialogue.say(f"Imported {counted(self.result['active_leases'], 'active lease')}.")

    def _stop(self, units: Sequence[Unit]) -> None:
        """Stop and disable the old server's systemd units, once the operator agrees."""
        names = " and ".join(each.name for each in units)
        if not self._dialogue.is_interactive and not self._options.yes:
            raise StartError(f"nothing was changed; add --yes to stop and disable {names}")
        self._wait_until_no_signs(self._signs_elsewhere)
        self._dialogue.confirm(f"Stop and disable {names}, and start ddhcp?")
        for unit in units:
            self._stopped.append(unit)
            unit.stop()
        self._dialogue.say(f"Stopped and disabled {names}.")
        self._wait_until_no_signs(lambda: signs_here(self._interfaces))

    def _await_stop(self) -> None:
        """Ask the operator to switch the old server off, and check that it is off."""
        dialogue = self._dialogue
        if dialogue.is_interactive:
            self._has_asked_to_stop = True
            where = " in the moved subnets" if self._files.left_out else ""
            dialogue.say(
                f"Now switch off the old server's DHCP{where}, also for the next boot. If you copied its leases to "
                "this machine, copy them again."
            )
            if services := self.result["other_services"]:
                dialogue.say(f"Follow the steps above, so that the old server keeps {', '.join(services)}.")
            dialogue.confirm(f"Is the old server's DHCP off{where}?")
        self._wait_until_no_signs(lambda: signs_here(self._interfaces) or self._signs_elsewhere())

    def _signs_elsewhere(self) -> list[str]:
        return [f"{server} answers on {name}" for name, server in answering_servers(self._interfaces, self._dialogue)]

    def _wait_until_no_signs(self, find_signs: Callable[[], list[str]]) -> None:
        """Return when there is no sign of another DHCP server, or the operator accepts the signs."""
        while signs := "; ".join(find_signs()):
            if not self._dialogue.is_interactive:
                raise StartError(
                    f"another DHCP server still runs: {signs}\n"
                    "run this on a terminal without --yes, which waits until you switch that server off; or convert "
                    "with ddhcp-import, switch it off, and pass the converted file and the leases"
                )
            self._dialogue.say(f"Another DHCP server still runs: {signs}.")
            question = 'Look "again", or start "anyway" if it serves other clients'
            if self._dialogue.ask(question, "again", str.lower) == "anyway":
                return

    def require_serving(self, status: replies.Status) -> None:
        """Fail unless the new daemon's ``status`` says that it serves clients."""
        if status["health"] == FAILING:
            findings = [each["text"] for each in status["problems"] if each["level"] == FAILING]
            raise StartError("\n".join(["ddhcp started, but could not serve", *findings]))


def _refuse_without_unit(problem: str) -> None:
    """Fail with ``problem``, since without a unit the network would have no DHCP after the next boot."""
    raise StartError(problem)
