"""The steps of ``ddhcp init`` and ``ddhcp join``, and the entry point of all set-up commands.

A server has two kinds of settings. Its *local* settings, such as interfaces and key, are in /etc/ddhcp/NAME.toml. The
*policy* is the configuration that all servers share, such as ranges and options. ``init`` writes the local settings,
starts the daemon, and gives it a first policy. ``join`` starts a daemon that receives the policy from the other
servers.

With ``--from``, ``init`` restores a backup, restores an exported policy, or replaces another DHCP server. That makes
five *modes*, and one method of :class:`_Setup` lists the steps of each. On a server that is set up already, a command
only adds to the settings.

A first run checks everything before it writes or stops anything. The file ``Instance.unfinished`` is written first and
removed last, so a run that was interrupted or failed can be repeated, also with other arguments. That file holds the
policy that remains to be applied. It is empty if the server waits for the policy of the others, as after ``join``.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from collections.abc import Mapping, Sequence
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from ..console.errors import StartError
from ..control_protocol import commands
from ..ctl import join_token
from ..ctl.connection import CtlError
from ..ctl.daemon_client import Object
from ..ctl.key_commands import new_secret
from ..daemon.alerts.destinations import Destination
from ..daemon.health.findings import FAILING
from ..daemon.health.subnet_redundancy import UNREADY
from ..daemon.links.interfaces import get_interface
from ..daemon.process.open_directories import open_directory_warnings
from ..daemon.process.swarm_keys import signing_secret
from ..daemon.shared_config import document
from ..settings import Settings, combine, load, names, parse, schema
from ..settings.value_types import toml
from . import first_policy, notify, summary, switches
from .arguments import build_parser
from .backup import back_up
from .change_over import ChangeOver
from .container import run_container
from .dialogue import Dialogue
from .host import (
    IPV6_ONLY_REMEDY,
    Link,
    candidate_interfaces,
    has_dynamic_address,
    interface_towards,
    own_addresses,
    read_link,
)
from .instance import READY_TIMEOUT_S, Instance, provide_unit, write_file
from .interruptions import interruptible
from .partners import Partners
from .policy_questions import choose_policy
from .predecessor import Predecessor, find_predecessor
from .restore import Export, find_backup, find_export, mark_leases_lost, require_no_other_server, restore_backup
from .rotation import Rotation
from .server_search import confirm_other_servers, served_interfaces

if TYPE_CHECKING:
    from ..control_protocol import replies

MAX_CHECKS = 4  # the final check is repeated while a new server is still being given its free addresses
PEERS_TIMEOUT_S = 10.0  # for a running peer to send the shared configuration
INTERFACES_TIMEOUT_S = 15.0  # the daemon looks for foreign DHCP servers for 5 s, and asks its partners for 5 s
_EXIT_INTERRUPTED = 130
_HEADER = """\
# The settings of this server alone. To list all: ddhcp -F FILE --print-config
# Ranges, options and reservations are shared: ddhcpctl config show
"""
# The local setting that each of these flags sets.
_LOCAL_KEYS = {
    "client_interface": schema.CLIENT_INTERFACES.key,
    "server_interface": schema.SERVER_INTERFACE.key,
    "http": schema.HTTP_LISTEN.key,
}
_FIRST_RUN_ONLY = (*_LOCAL_KEYS, "range", "router", "dns", "lease_time", "ipv6")


@interruptible()
def main(arguments: Sequence[str]) -> int:
    """Run a set-up command, and return the exit status. Raises :class:`StartError`."""
    join_token.hide_from_process_list()
    options = build_parser().parse_args(arguments)
    if os.geteuid() != 0:
        raise StartError(f"{options.command} needs the files in /etc/ddhcp and the service; run it as root")
    try:
        match options.command:
            case "backup":
                return back_up(options)
            case "rotate-key":
                return Rotation(options).run()
            case "container":  # never returns: the process becomes the daemon
                run_container(Instance(options.instance), lambda flags, dialogue: _Setup(flags, dialogue).run())
            case _:
                return _init_or_join(options)
    except CtlError as error:
        raise StartError(str(error)) from None
    except OSError as error:
        raise StartError(f"{error.filename or options.command}: {error.strerror or error}") from None
    except (KeyboardInterrupt, EOFError):
        print("\nddhcp: interrupted; run the command again to finish", file=sys.stderr)
        return _EXIT_INTERRUPTED


def _init_or_join(options: argparse.Namespace) -> int:
    dialogue = Dialogue(is_interactive=sys.stdin.isatty() and not options.yes and not options.json)
    setup = _Setup(options, dialogue)
    result = setup.run()
    if options.json:
        print(json.dumps(result | {"warnings": dialogue.warnings}, indent=2))
    else:
        print(summary.text(result, with_join_command=setup.offers_join))
    return 0 if result["serving"] else 1


def _is_ready(status: replies.Status) -> bool:
    """Return whether the daemon has finished listening for other servers after its start, and can serve."""
    return not status["learning"] and status["health"] != FAILING


def _as_file(values: Mapping[str, object]) -> bytes:
    return (_HEADER + "".join(f"{key} = {toml(value)}\n" for key, value in values.items())).encode()


def _entries_of(policy: str) -> Mapping[str, str]:
    """Return the entries of a policy that has been validated before."""
    return document.read(policy, "the shared configuration", lambda values: True).values


class _Setup:
    """One run of ``init`` or ``join``. A ``Link`` is a client interface with this machine's address there."""

    def __init__(self, options: argparse.Namespace, dialogue: Dialogue) -> None:
        self._options = options
        self._is_join = options.command == "join"
        self._instance = Instance(options.instance)
        self._links: list[Link] = []  # those that this run sets up
        self._has_unit = False  # whether systemd runs the server; known once ``provide_unit`` has been called
        self._dialogue = dialogue
        self.offers_join = not self._is_join
        self._partners = Partners(self._instance, self._dialogue)

    def run(self) -> Object:
        """Take the steps of the mode that the arguments select, and return the result as ``--json`` prints it."""
        options = self._options
        imported = None
        if self._is_join:
            status = self._join()
        elif backup := find_backup(options):
            status = self._restore_backup(backup)
        elif export := find_export(options):
            status = self._restore_export(export)
        elif options.old_files or options.address:
            change_over = ChangeOver(options, self._instance, self._dialogue)
            status = self._replace_old_server(change_over)
            imported = change_over.result
        else:
            status = self._init()
        return self._check_and_summarise(status) | {"import": imported}

    # --- the modes; each returns the status of the started daemon ---------------------------------

    def _init(self) -> replies.Status:
        destinations = notify.wanted_destinations(self._options.notify)
        if self._is_set_up():
            self._repeat_init(is_just_restored=False)
        else:
            self._prepare_first_server()
        self._set_alerts(destinations)
        return self._start_and_finish()

    def _join(self) -> replies.Status:
        secret = join_token.read(self._options.token, self._options.token_file)
        destinations = notify.wanted_destinations(self._options.notify)
        if self._is_set_up():
            self._repeat_join(secret)
        else:
            self._prepare_further_server(secret)
        self._set_alerts(destinations)
        status = self._start_and_finish()
        if self._instance.unfinished.exists():  # no server has sent the policy, so there is none to copy from
            return status
        self._partners.copy_local_settings(self._options.server, has_unit=self._has_unit)
        # Copying may have restarted the daemon. One that was not ready before has had its time already.
        return self._instance.wait(_is_ready, READY_TIMEOUT_S) if _is_ready(status) else status

    def _restore_backup(self, backup: Path) -> replies.Status:
        destinations = notify.wanted_destinations(self._options.notify)
        restore_backup(backup, self._options, self._instance, self._dialogue)
        if self._is_set_up():
            self._repeat_init(is_just_restored=True)  # applies further flags, such as --tls
        else:  # an earlier run has left ``unfinished`` behind
            self._prepare_first_server()
        self._set_alerts(destinations)
        return self._start_and_finish()

    def _restore_export(self, export: Export) -> replies.Status:
        destinations = notify.wanted_destinations(self._options.notify)
        if self._is_set_up():
            self._repeat_with_export(export)
        else:
            self._prepare_from_export(export)
        self._set_alerts(destinations)
        mark_leases_lost(self._instance)
        status = self._start_and_finish()
        if self._options.history:
            self._instance.daemon.ask(commands.CONFIG_SET, values={schema.HISTORY.key: self._options.history})
        return status

    def _replace_old_server(self, change_over: ChangeOver) -> replies.Status:
        with change_over.undone_on_failure():
            change_over.convert()
            destinations = notify.wanted_destinations(self._options.notify)
            self._prepare_from_import()
            self._set_alerts(destinations)
            change_over.switch()
            status = self._start_and_finish()
            change_over.require_serving(status)
        return status

    def _is_set_up(self) -> bool:
        """Return whether an earlier run has completed the set-up, so that this run only adds to it."""
        instance = self._instance
        if not instance.unfinished.exists():
            # The set-up always switches this setting on. A file without it has another origin, and gets converted.
            return instance.config.exists() and load(instance.config)[schema.WAIT_FOR_POLICY]
        # A join that timed out leaves an empty file, and its daemon may have received the policy since.
        status = instance.status()
        has_policy = status is not None and not summary.lacks_policy(status)
        return has_policy and not instance.unfinished.read_bytes()

    def _set_alerts(self, destinations: Sequence[Destination] | None) -> None:
        if destinations is not None:  # None: there was no --notify
            notify.set_destinations(self._instance, destinations)

    # --- a repeated run, on a server that is set up -----------------------------------------------

    def _repeat_init(self, *, is_just_restored: bool) -> None:
        self._require_key()
        if not is_just_restored:
            self._say_set_up_already()
        self._start_with_local_flags()
        if self._has_lost_policy():
            self._choose_new_policy()
            return
        self._apply_shared_flags()
        self._offer_dashboard()
        if not is_just_restored:
            self._report_unapplied()
        self._partners.share_failover()

    def _repeat_join(self, secret: bytes) -> None:
        self._require_key(secret)
        self._say_set_up_already()
        self._start_with_local_flags()
        self._offer_dashboard()
        self._report_unapplied()

    def _repeat_with_export(self, export: Export) -> None:
        self._require_key()
        self._say_set_up_already()
        self._links = self._choose_links(nearby=None)
        export.add_to(self._instance, self._links, self._dialogue)
        self._start_with_local_flags()
        self._apply_shared_flags()
        self._offer_dashboard()
        self._report_unapplied()
        self._partners.share_failover()

    def _require_key(self, secret: bytes | None = None) -> None:
        """Raise :class:`StartError` unless the server has a key, and any ``secret`` from a join token is that key."""
        instance = self._instance
        key_file = load(self._instance.config)[schema.KEY_FILE]
        if key_file is None:
            raise StartError(f"{instance.config} names no swarm.key-file; add it, or remove swarm.wait-for-policy")
        if secret is not None and secret != signing_secret(Path(key_file)):
            raise StartError(
                "this server belongs to a swarm with another key; to discard its leases and settings, run:\n"
                f"  ddhcpctl -C {instance.name} drain; rm -r {instance.config} {instance.store.parent}"
            )

    def _say_set_up_already(self) -> None:
        self._dialogue.say(f"This server is set up already, in {self._instance.config}.")

    def _start_with_local_flags(self) -> None:
        """Apply the flags for dashboard, DNS answers and TLS, which takes a restart, and leave the daemon running."""
        instance = self._instance
        options = self._options
        settings = load(instance.config)
        self._has_unit = provide_unit(self._dialogue.warn)
        link = read_link(settings[schema.CLIENT_INTERFACES][0])
        answers_dns = options.answer_dns or bool(getattr(options, "domain", None))  # ``join`` has no --domain
        if values := switches.wanted_settings(options, instance, link, settings, answers_dns=answers_dns):
            self._dialogue.say(f"Setting {', '.join(values)}, and restarting the server ...")
            switches.provide_certificate(instance, link, values)
            self._write_token(values, Path(str(settings[schema.KEY_FILE])), is_key_new=False)
            switches.restart_with(instance, values, has_unit=self._has_unit)
        instance.start(has_unit=self._has_unit)

    def _has_lost_policy(self) -> bool:
        """Return whether the daemon has no policy, even after the other servers had time to send theirs."""

        def has_any(status: replies.Status) -> bool:
            return bool(status["config"]["entries"]) or not summary.lacks_policy(status)

        return not has_any(self._instance.wait(has_any, PEERS_TIMEOUT_S))

    def _choose_new_policy(self) -> None:
        """Offer to replace a lost policy. :meth:`_start_and_finish` applies the new one."""
        self._dialogue.warn(
            "the shared configuration is gone, as after a purge, and no other server has sent it. If one has it, "
            "start that one instead. To restore an export or a backup, add --from FILE."
        )
        self._dialogue.confirm("Begin with a new one?")
        self._links = self._choose_links(nearby=None)
        policy, _ = choose_policy(self._options, self._dialogue, self._links, Predecessor())
        confirm_other_servers(served_interfaces(load(self._instance.config), _entries_of(policy)), self._dialogue)
        write_file(self._instance.unfinished, policy.encode())

    def _apply_shared_flags(self) -> None:
        wanted = {names.DOMAIN.key: self._options.domain, schema.HISTORY.key: self._options.history}
        if shared := {key: value for key, value in wanted.items() if value}:
            self._instance.daemon.ask(commands.CONFIG_SET, values=shared)

    def _offer_dashboard(self) -> None:
        if load(self._instance.config)[schema.HTTP_LISTEN] is None:
            self._dialogue.say("This server has no dashboard. To add it: ddhcp init --http")

    def _report_unapplied(self) -> None:
        """Name the flags that only a first run applies, and say where to change those settings now."""
        given = dict(vars(self._options))
        if switches.dashboard_address(self._options) in (None, load(self._instance.config)[schema.HTTP_LISTEN]):
            del given["http"]  # it names no address, or the one in force
        for name in _FIRST_RUN_ONLY:
            if given.get(name):
                remedy = "Use the dashboard or ddhcpctl config."
                if name in _LOCAL_KEYS:
                    remedy = f"Set {_LOCAL_KEYS[name]} in {self._instance.config}, and restart the server."
                self._dialogue.say(f"Not applied again: --{name.replace('_', '-')}. {remedy}")

    # --- a first run: choose, check, and only then write ------------------------------------------

    def _prepare_first_server(self) -> None:
        self._links = self._choose_links(nearby=None)
        earlier = self._require_lone_predecessor()
        policy, has_domain = choose_policy(self._options, self._dialogue, self._links, earlier)
        local = self._with_switches(self._local_settings(earlier), has_domain=has_domain)
        settings = self._parse_and_warn(local)
        confirm_other_servers(served_interfaces(settings, _entries_of(policy)), self._dialogue)
        self._install(local, policy, earlier)

    def _prepare_further_server(self, secret: bytes) -> None:
        """Write the files for ``join``. There is no search for other DHCP servers, since the partners would answer."""
        nearby = interface_towards(self._options.server)
        self._links = self._choose_links(nearby)
        earlier = find_predecessor(self._instance, self._links)
        local = self._with_switches(self._local_settings(earlier, nearby), has_domain=False)
        self._parse_and_warn(local)
        self._install(local, policy="", earlier=earlier, secret=secret)

    def _prepare_from_export(self, export: Export) -> None:
        self._links = self._choose_links(nearby=None)
        earlier = self._require_lone_predecessor()
        policy = export.policy_for(self._links, self._dialogue)
        basic = self._local_settings(earlier)
        local = self._with_switches(basic, has_domain=False)
        local |= export.own_settings(self._validated(basic), self._dialogue)
        settings = self._parse_and_warn(local)
        require_no_other_server(settings, _entries_of(policy), self._dialogue, is_accepted=self._options.yes)
        self._install(local, policy, earlier)

    def _prepare_from_import(self) -> None:
        """Take over the file that the import has written. ``ChangeOver.switch`` looks for other servers later."""
        self._links = self._choose_links(nearby=None)
        earlier = self._require_lone_predecessor()
        without_questions = Dialogue(is_interactive=False)  # an imported configuration is complete
        policy, has_domain = choose_policy(self._options, without_questions, self._links, earlier)
        local = self._with_switches(self._local_settings(earlier), has_domain=has_domain)
        self._parse_and_warn(local)
        self._install(local, policy, earlier, is_imported=True)

    def _require_lone_predecessor(self) -> Predecessor:
        """Return what an earlier ddhcp leaves behind. Raises :class:`StartError` if it has running partners."""
        earlier = find_predecessor(self._instance, self._links)
        if earlier.peers:
            raise StartError(
                f"the running ddhcp has partners ({', '.join(earlier.peers[:4])}), which a new key would cut off; stop "
                "them, run this again, and then `ddhcp join` on each"
            )
        return earlier

    def _choose_links(self, nearby: str | None) -> list[Link]:
        """Return the client interfaces, and check that ``--range`` and ``--router`` are in their networks.

        ``nearby``: the interface that reaches the server to join without a router, if there is one.
        """
        options = self._options
        links = [read_link(name) for name in dict.fromkeys(options.client_interface or ())]
        if not links:
            links = [self._default_link(nearby)]
        networks = [link.network for link in links]
        first_policy.require_within(networks, options.range or (), getattr(options, "router", None) or ())
        return links

    def _default_link(self, nearby: str | None) -> Link:
        """Choose the interface without ``-c``: that of an existing file, ``nearby``, the only one, or else ask."""
        config = self._instance.config
        configured = load(config) if config.exists() else Settings()
        listed = configured[schema.CLIENT_INTERFACES] if configured.is_given(schema.CLIENT_INTERFACES) else ()
        if name := next(iter(listed), nearby):
            return read_link(name)
        links = [read_link(each.name) for each in candidate_interfaces()]
        if not links:
            raise StartError(
                f"no interface has carrier and an IPv4 network; give one a static address first. {IPV6_ONLY_REMEDY}"
            )
        if len(links) == 1:
            return links[0]
        # No guess: on a router the default route leads to the provider's network.
        choices = ", ".join(f"{each.interface.name} ({each.address})" for each in links)
        if not self._dialogue.is_interactive:
            raise StartError(f"name the interface to serve with -c: {choices}")
        self._dialogue.say(f"This machine has {choices}.")
        return self._dialogue.ask("Interface to serve", "", read_link)

    def _local_settings(self, earlier: Predecessor, nearby: str | None = None) -> dict[str, object]:
        """Return the configuration file's values by key: defaults, then the earlier file's, then the flags."""
        instance = self._instance
        options = self._options
        link = self._links[0]
        values: dict[str, object] = {
            schema.CLIENT_INTERFACES.key: [link.interface.name],
            schema.AUTO_INTERFACES.key: True,
            schema.SERVER_INTERFACE.key: nearby or link.interface.name,
            schema.KEY_FILE.key: str(instance.file("key")),
        }
        try:
            values |= switches.dashboard_settings(instance, link)
        except StartError as error:
            self._dialogue.warn(f"there is no dashboard: {error}, and then run `ddhcp init --http`")
        values |= earlier.settings
        values.pop(schema.DAEMONIZE.key, None)  # the unit runs it in the foreground
        if options.client_interface:
            values[schema.CLIENT_INTERFACES.key] = [each.interface.name for each in self._links]
        if options.server_interface:
            values[schema.SERVER_INTERFACE.key] = options.server_interface
        if listen := switches.dashboard_address(options):
            values[schema.HTTP_LISTEN.key] = listen
        if self._is_join:
            self._set_key_and_peers(values, nearby)
        return values | {
            schema.WAIT_FOR_POLICY.key: True,
            # As in the unit, so that a start without systemd finds the same leases.
            schema.STORE_PATH.key: str(instance.store),
            schema.CONTROL_SOCKET.key: str(instance.daemon.path),
        }

    def _set_key_and_peers(self, values: dict[str, object], nearby: str | None) -> None:
        """Put into ``values`` how a joining server authenticates and finds the others."""
        instance = self._instance
        values[schema.KEY_FILE.key] = str(instance.file("key"))
        # Without a saved original, the earlier file is not the operator's, but was written by the run that failed.
        is_file_of_failed_run = instance.unfinished.exists() and not instance.file("toml.old").exists()
        if is_file_of_failed_run:
            values.pop(schema.PEERS.key, None)  # that run may have had a wrong SERVER
        # Servers on one link find each other by IPv6 multicast. Otherwise the joined server must be listed as a peer.
        server_interface = get_interface(self._options.server_interface or nearby or "")
        if server_interface is None or server_interface.link_local is None:
            values[schema.PEERS.key] = [self._options.server]

    def _validated(self, local: Mapping[str, object]) -> Settings:
        return combine(parse(_as_file(local), str(self._instance.config)), Settings())

    def _with_switches(self, local: dict[str, object], *, has_domain: bool) -> dict[str, object]:
        """Add the values for dashboard, DNS answers and TLS that the flags ask for."""
        answers_dns = has_domain or self._options.answer_dns
        return local | switches.wanted_settings(
            self._options, self._instance, self._links[0], self._validated(local), answers_dns=answers_dns
        )

    def _parse_and_warn(self, local: Mapping[str, object]) -> Settings:
        """Parse the finished local settings, and warn of dynamic addresses and of directories that others may write."""
        for link in self._links:
            if has_dynamic_address(link.interface):
                where = f"{link.address.ip} on {link.interface.name}"
                self._dialogue.warn(f"{where} seems to come from DHCP. A server needs a static address.")
        settings = parse(_as_file(local), str(self._instance.config))
        for text in open_directory_warnings(settings):
            self._dialogue.warn(text)
        return settings

    def _install(
        self, local: dict[str, object], policy: str, earlier: Predecessor, *, secret: bytes | None = None,
        is_imported: bool = False,
    ) -> None:  # fmt: skip
        """Write the server's files, stop an earlier daemon, and take over its leases.

        An existing configuration file is saved as NAME.toml.old. ``is_imported``: the import has just written that
        file, so the operator need not be told.
        """
        instance = self._instance
        dialogue = self._dialogue
        self._has_unit = provide_unit(dialogue.warn)  # first, because the files belong to the unit's group
        switches.provide_certificate(instance, self._links[0], local)
        if instance.config.exists() and not instance.unfinished.exists():  # a retry must not overwrite the original
            write_file(instance.file("toml.old"), instance.config.read_bytes())
            if not is_imported:
                dialogue.say(f"Converting {instance.config}; the original is {instance.file('toml.old')}.")
        write_file(instance.unfinished, policy.encode())
        self._write_secrets(local, secret)
        earlier.hand_over(instance)
        if earlier.daemon is not None and earlier.daemon.path != instance.daemon.path:
            dialogue.say(f"Stopped the earlier ddhcp. If it had flags such as a hook, add them to {instance.config}.")
        if earlier.store not in (None, instance.store):
            dialogue.say(f"Took over the leases and reservations of {earlier.store}.")
        write_file(instance.config, _as_file(local))

    def _write_secrets(self, local: Mapping[str, object], secret: bytes | None) -> None:
        """Write the key: the ``secret`` of a join token, or a new key if there is none yet. Then write the token."""
        key_file = Path(str(local[schema.KEY_FILE.key]))
        is_key_new = secret is not None or not key_file.exists()
        if is_key_new:
            write_file(key_file, (secret or new_secret()) + b"\n")
        self._write_token(local, key_file, is_key_new=is_key_new)

    def _write_token(self, local: Mapping[str, object], key_file: Path, *, is_key_new: bool) -> None:
        """Derive the dashboard's token from the key, unless the operator has configured another token file."""
        token_file = self._instance.file("token")
        if local.get(schema.HTTP_TOKEN_FILE.key) == str(token_file) and (is_key_new or not token_file.exists()):
            write_file(token_file, f"{join_token.dashboard_token(signing_secret(key_file))}\n".encode())

    # --- the start, and what follows it -----------------------------------------------------------

    def _start_and_finish(self) -> replies.Status:
        """Start the daemon unless it runs, and complete an unfinished set-up: apply its policy, or await one.

        Returns the status once the server is ready or the time is up.
        """
        instance = self._instance
        instance.start(has_unit=self._has_unit)
        links = self._links or [read_link(load(instance.config)[schema.CLIENT_INTERFACES][0])]
        if instance.unfinished.exists():
            if policy := instance.unfinished.read_text():
                instance.daemon.ask(commands.CONFIG_APPLY, toml=policy, source="ddhcp init")
            else:
                self._dialogue.say("Waiting for the shared configuration ...")
                timeout_s = getattr(self._options, "timeout", READY_TIMEOUT_S)  # ``init`` has no --timeout
                status = instance.wait(self._has_policy, timeout_s)
                if not self._has_policy(status):
                    self._dialogue.warn(
                        "no server has answered. Check that the first one runs, that the token is its own, and that "
                        "both firewalls let UDP ports 1234 to 1236 pass. This server keeps trying."
                    )
                    return status
            for link in links:
                self._add_own_network(link)
            instance.unfinished.unlink()
        return instance.wait(_is_ready, READY_TIMEOUT_S)

    def _has_policy(self, status: replies.Status) -> bool:
        """Return whether the shared configuration names addresses, even if none in this server's network."""
        if not summary.lacks_policy(status):
            return True
        shared = document.read(self._instance.daemon.ask(commands.CONFIG_SHOW)["toml"], "the shared configuration")
        return first_policy.names_addresses(shared.values)

    def _add_own_network(self, link: Link) -> None:
        """Give the interface's network a subnet if the policy has none, so that the server answers relays there."""
        daemon = self._instance.daemon
        ranges = [x for x in self._options.range or () if x.first in link.network]
        if not summary.lacks_subnet(daemon.ask(commands.STATUS), link):
            if ranges and self._is_join:
                self._dialogue.warn(f"--range was not applied: the shared configuration has {link.network} already.")
            return
        fields: dict[str, object] = {"network": str(link.network), "routers": [str(each) for each in link.routers]}
        fields |= {"ranges": [str(each) for each in ranges]} if ranges else {"reservations-only": True}
        subnet = "".join(f"{key} = {toml(value)}\n" for key, value in fields.items())
        daemon.ask(commands.CONFIG_MERGE, toml=f"[[subnet]]\n{subnet}", source="ddhcp")
        served = "" if ranges else " Only reserved and relayed clients are served there."
        self._dialogue.say(f"Added the subnet {link.network} to the shared configuration.{served}")

    def _check_and_summarise(self, status: replies.Status) -> Object:
        """Warn of what keeps the started server from working in full, run the final check, and collect the result."""
        instance = self._instance
        settings = load(instance.config)
        link = read_link(settings[schema.CLIENT_INTERFACES][0])
        if status["health"] != FAILING and settings[schema.AUTO_INTERFACES]:
            status = instance.wait(self._has_found_interfaces, INTERFACES_TIMEOUT_S)
        for text in summary.held_back(status):
            self._dialogue.warn(text)
        if status["health"] != FAILING and summary.lacks_policy(status):
            self._dialogue.warn("a further client interface has no subnet, and is not served; see ddhcpctl status")
        if summary.is_rotating(status):
            self.offers_join = False
            self._dialogue.warn("no server can join until the key is rotated; for the next step, run: ddhcp rotate-key")
        result = summary.collect(instance, settings, link, status, has_unit=self._has_unit)
        result["check"] = self._check() if result["serving"] else None
        result["missing"] = self._partners.missing()
        return result

    def _check(self) -> replies.Check | None:
        """Return the answer to ``ddhcpctl check``. Neither its findings nor its failure undo the set-up."""
        self._dialogue.say("Checking the servers and what clients are told ...")
        try:
            for _ in range(MAX_CHECKS):
                check = self._instance.daemon.ask(commands.CHECK)
                servers = (server for subnet in check["subnets"] for server in subnet["redundancy"]["servers"])
                if not any(server["state"] == UNREADY for server in servers):
                    break
        except CtlError as error:
            self._dialogue.warn(f"the check did not run: {error}")
            return None
        return check

    def _has_found_interfaces(self, status: replies.Status) -> bool:
        """Return whether the daemon serves each subnet in which this machine has an address, or says why not."""
        addresses = own_addresses()
        subnets = self._instance.daemon.ask(commands.SUBNETS)["subnets"]
        unserved = [IPv4Network(subnet["network"]) for subnet in subnets if not subnet["interfaces"]]
        serves_all = not any(address in network for network in unserved for address in addresses)
        return serves_all or bool(summary.held_back(status))
