"""The steps of ``ddhcp init`` and ``ddhcp join``, and the entry point of all set-up commands.

A server has two kinds of settings. Its *local* settings, such as interfaces and key, are in /etc/ddhcp/NAME.toml. The
*policy* is the configuration that all servers share, such as ranges and options. ``init`` writes the local settings,
starts the daemon, and gives it a first policy. ``join`` starts a daemon that receives the policy from the other
servers.

Both check everything before they write or stop anything. The file ``Instance.unfinished`` is written first and removed
last, so a run that was interrupted or failed can be repeated, also with other arguments. That file holds the policy
that remains to be applied; after ``join`` it is empty.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from ..console.errors import StartError
from ..control_protocol import commands
from ..ctl import join_token
from ..ctl.connection import CtlError
from ..ctl.daemon_client import Object
from ..ctl.key_commands import new_secret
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
from .restore import find_backup, find_export, mark_leases_lost, require_no_other_server, restore_backup
from .rotation import Rotation
from .server_search import confirm_other_servers, served_interfaces

if TYPE_CHECKING:
    from ..control_protocol import replies

CHECKS = 4  # at most, while a new server is still being given its free addresses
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
            case "container":
                run_container(Instance(options.instance), lambda flags, dialogue: _Setup(flags, dialogue).run())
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


class _Setup:
    """One run of ``init`` or ``join``.

    A ``Link`` is a client interface with this machine's address there. With ``--from``, one of three things is set:
    ``_backup`` is a backup to restore, ``_export`` an exported policy, and ``_change_over`` replaces another DHCP
    server.
    """

    def __init__(self, options: argparse.Namespace, dialogue: Dialogue) -> None:
        self._options = options
        self._is_join = options.command == "join"
        self._instance = Instance(options.instance)
        self._links: list[Link] = []  # those that this run sets up
        self._dialogue = dialogue
        self.offers_join = not self._is_join
        self._partners = Partners(self._instance, self._dialogue)
        self._change_over: ChangeOver | None = None
        self._backup = None if self._is_join else find_backup(options)
        self._export = None if self._is_join or self._backup else find_export(options)
        if not (self._is_join or self._backup or self._export) and (options.old_files or options.address):
            self._change_over = ChangeOver(options, self._instance, self._dialogue)

    def run(self) -> Object:
        """Take all steps, and return the result as ``--json`` prints it."""
        instance = self._instance
        change_over = self._change_over
        has_unit, status = self._start() if change_over is None else self._replace_old_server(change_over)
        if self._is_join and not instance.unfinished.exists():  # the policy has arrived
            self._partners.follow(self._options.server, has_unit=has_unit)
            status = self._instance.wait(_is_ready, READY_TIMEOUT_S) if _is_ready(status) else status
        settings = load(instance.config)
        link = read_link(settings[schema.CLIENT_INTERFACES][0])
        if status["health"] != FAILING and settings[schema.AUTO_INTERFACES]:
            status = self._instance.wait(self._has_found_interfaces, INTERFACES_TIMEOUT_S)
        for text in summary.held_back(status):
            self._dialogue.warn(text)
        if status["health"] != FAILING and summary.lacks_policy(status):
            self._dialogue.warn("a further client interface has no subnet, and is not served; see ddhcpctl status")
        if summary.is_rotating(status):
            self.offers_join = False
            self._dialogue.warn("no server can join until the key is rotated; for the next step, run: ddhcp rotate-key")
        result = summary.collect(instance, settings, link, status, has_unit=has_unit)
        result["check"] = self._check() if result["serving"] else None
        result["missing"] = self._partners.missing()
        result["import"] = change_over.result if change_over is not None else None
        return result

    def _start(self, before_start: Callable[[], None] = lambda: None) -> tuple[bool, replies.Status]:
        """Set the server up and start it. Returns whether systemd runs the server, and its status."""
        instance = self._instance
        secret = join_token.read(self._options.token, self._options.token_file) if self._is_join else None
        destinations = notify.wanted_destinations(self._options.notify)
        if self._backup is not None:
            restore_backup(self._backup, self._options, instance, self._dialogue)
        has_unit = self._run_again(secret) if self._is_set_up() else self._prepare(secret)
        if destinations is not None:
            notify.set_destinations(instance, destinations)
        if self._export is not None:
            mark_leases_lost(instance)
        before_start()
        instance.start(has_unit=has_unit)
        status = self._finish(self._links or [read_link(load(instance.config)[schema.CLIENT_INTERFACES][0])])
        if self._export is not None and self._options.history:
            instance.daemon.ask(commands.CONFIG_SET, values={schema.HISTORY.key: self._options.history})
        return has_unit, status

    def _replace_old_server(self, change_over: ChangeOver) -> tuple[bool, replies.Status]:
        with change_over.undone_on_failure():
            change_over.convert()
            has_unit, status = self._start(change_over.switch)
            change_over.require_serving(status)
        return has_unit, status

    def _check(self) -> replies.Check | None:
        """Return the answer to ``ddhcpctl check``. Neither its findings nor its failure undo the set-up."""
        self._dialogue.say("Checking the servers and what clients are told ...")
        try:
            for _ in range(CHECKS):
                check = self._instance.daemon.ask(commands.CHECK)
                servers = (server for subnet in check["subnets"] for server in subnet["redundancy"]["servers"])
                if not any(server["state"] == UNREADY for server in servers):
                    break
        except CtlError as error:
            self._dialogue.warn(f"the check did not run: {error}")
            return None
        return check

    # --- a second run -----------------------------------------------------------------------------

    def _is_set_up(self) -> bool:
        """Return whether an earlier run has completed the set-up, so that this run only adds to it."""
        instance = self._instance
        if instance.unfinished.exists():  # a join that timed out may have succeeded since
            status = instance.status()
            return status is not None and not summary.lacks_policy(status) and not instance.unfinished.read_bytes()
        # The set-up always switches this setting on. A file without it has another origin, and gets converted.
        return instance.config.exists() and load(instance.config)[schema.WAIT_FOR_POLICY]

    def _run_again(self, secret: bytes | None) -> bool:
        """Apply the flags that a running server can take. Returns whether systemd runs the server."""
        instance = self._instance
        options = self._options
        self._confirm_key(secret)
        if self._backup is None:
            self._dialogue.say(f"This server is set up already, in {instance.config}.")
        if self._export is not None:
            self._links = self._choose_links(None)
            self._export.add_to(instance, self._links, self._dialogue)
        settings = load(instance.config)
        domain = getattr(options, "domain", None)
        has_unit = provide_unit(self._dialogue.warn)
        link = read_link(settings[schema.CLIENT_INTERFACES][0])
        answers_dns = options.answer_dns or bool(domain)
        if values := switches.wanted_settings(options, instance, link, settings, answers_dns=answers_dns):
            self._dialogue.say(f"Setting {', '.join(values)}, and restarting the server ...")
            switches.provide_certificate(instance, link, values)
            self._write_token(values, Path(str(settings[schema.KEY_FILE])), is_new=False)
            switches.restart_with(instance, values, has_unit=has_unit)
        instance.start(has_unit=has_unit)
        if not self._is_join and self._export is None and self._has_lost_policy():
            self._dialogue.warn(
                "the shared configuration is gone, as after a purge, and no other server has sent it. If one has it, "
                "start that one instead. To restore an export or a backup, add --from FILE."
            )
            self._dialogue.confirm("Begin with a new one?")
            self._links = self._choose_links(None)
            policy, _ = choose_policy(options, self._dialogue, self._links, Predecessor())
            self._look_for_other_servers(settings, policy)
            write_file(instance.unfinished, policy.encode())
            return has_unit
        wanted = {names.DOMAIN.key: domain, schema.HISTORY.key: getattr(options, "history", None)}
        if shared := {key: value for key, value in wanted.items() if value}:
            instance.daemon.ask(commands.CONFIG_SET, values=shared)
        if load(instance.config)[schema.HTTP_LISTEN] is None:
            self._dialogue.say("This server has no dashboard. To add it: ddhcp init --http")
        if self._backup is None:
            self._report_unapplied()
        if not self._is_join:
            self._partners.share_failover()
        return has_unit

    def _has_lost_policy(self) -> bool:
        """Return whether the daemon has no policy, even after the other servers had time to send theirs."""

        def has_any(status: replies.Status) -> bool:
            return bool(status["config"]["entries"]) or not summary.lacks_policy(status)

        return not has_any(self._instance.wait(has_any, PEERS_TIMEOUT_S))

    def _confirm_key(self, secret: bytes | None) -> None:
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

    def _report_unapplied(self) -> None:
        """Name the flags that only a first run applies, and say where to change those settings now."""
        given = dict(vars(self._options))
        if switches.dashboard_address(self._options) in (None, load(self._instance.config)[schema.HTTP_LISTEN]):
            del given["http"]
        for name in _FIRST_RUN_ONLY:
            if given.get(name):
                remedy = "Use the dashboard or ddhcpctl config."
                if name in _LOCAL_KEYS:
                    remedy = f"Set {_LOCAL_KEYS[name]} in {self._instance.config}, and restart the server."
                self._dialogue.say(f"Not applied again: --{name.replace('_', '-')}. {remedy}")

    # --- before the start -------------------------------------------------------------------------

    def _prepare(self, secret: bytes | None) -> bool:
        """Write the files, and take over from an earlier daemon. Returns whether systemd runs the server."""
        instance = self._instance
        dialogue = self._dialogue
        # The interface on which the server to join is a direct neighbour, if there is one.
        nearby = interface_towards(self._options.server) if self._is_join else None
        link, *_ = self._links = self._choose_links(nearby)
        earlier = find_predecessor(instance, self._links)
        if earlier.peers and not self._is_join:
            raise StartError(
                f"the running ddhcp has partners ({', '.join(earlier.peers[:4])}), which a new key would cut off; stop "
                "them, run this again, and then `ddhcp join` on each"
            )
        options = self._options
        # An imported configuration is complete, so a change-over asks no questions.
        questions = dialogue if self._change_over is None else Dialogue(is_interactive=False)
        policy = "" if self._export is None else self._export.policy_for(self._links, dialogue)
        has_domain = False
        if not self._is_join and self._export is None:
            policy, has_domain = choose_policy(options, questions, self._links, earlier)
        local = self._local_settings(link, earlier, nearby)
        settings = combine(parse(_as_file(local), str(instance.config)), Settings())
        local |= switches.wanted_settings(
            options, instance, link, settings, answers_dns=has_domain or options.answer_dns
        )
        if self._export is not None:
            local |= self._export.own_settings(settings, dialogue)
        self._warn_about_links()
        settings = parse(_as_file(local), str(instance.config))
        for text in open_directory_warnings(settings):
            dialogue.warn(text)
        self._look_for_other_servers(settings, policy)

        # All checks have passed. The unit comes first, because the files belong to its group.
        has_unit = provide_unit(dialogue.warn)
        switches.provide_certificate(instance, link, local)
        if instance.config.exists() and not instance.unfinished.exists():
            write_file(instance.file("toml.old"), instance.config.read_bytes())
            if self._change_over is None:  # else the import has just written the file
                dialogue.say(f"Converting {instance.config}; the original is {instance.file('toml.old')}.")
        write_file(instance.unfinished, policy.encode())
        self._write_secrets(local, secret)
        earlier.hand_over(instance)
        if earlier.daemon is not None and earlier.daemon.path != instance.daemon.path:
            dialogue.say(f"Stopped the earlier ddhcp. If it had flags such as a hook, add them to {instance.config}.")
        if earlier.store not in (None, instance.store):
            dialogue.say(f"Took over the leases and reservations of {earlier.store}.")
        write_file(instance.config, _as_file(local))
        return has_unit

    def _choose_links(self, nearby: str | None) -> list[Link]:
        """Return the client interfaces, and check that ``--range`` and ``--router`` are in their networks."""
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

    def _local_settings(self, link: Link, earlier: Predecessor, nearby: str | None) -> dict[str, object]:
        """Return the configuration file's values by key: defaults, then the earlier file's, then the flags."""
        instance = self._instance
        options = self._options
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
        if self._is_join and instance.unfinished.exists() and not instance.file("toml.old").exists():
            values.pop(schema.PEERS.key, None)  # the failed run may have had a wrong SERVER
        values.pop(schema.DAEMONIZE.key, None)  # the unit runs it in the foreground
        # Servers on one link find each other by IPv6 multicast. Otherwise the joined server must be listed as a peer.
        server_interface = get_interface(options.server_interface or nearby or "")
        is_multicast_enough = server_interface is not None and server_interface.link_local is not None
        chosen = {  # a false value leaves the setting as it is
            schema.CLIENT_INTERFACES.key: options.client_interface and [x.interface.name for x in self._links],
            schema.SERVER_INTERFACE.key: options.server_interface,
            schema.HTTP_LISTEN.key: switches.dashboard_address(options),
            schema.KEY_FILE.key: self._is_join and str(instance.file("key")),
            schema.PEERS.key: self._is_join and not is_multicast_enough and [options.server],
            schema.WAIT_FOR_POLICY.key: True,
            # As in the unit, so that a start without systemd finds the same leases.
            schema.STORE_PATH.key: str(instance.store),
            schema.CONTROL_SOCKET.key: str(instance.daemon.path),
        }
        return values | {key: value for key, value in chosen.items() if value}

    def _warn_about_links(self) -> None:
        for link in self._links:
            if has_dynamic_address(link.interface):
                where = f"{link.address.ip} on {link.interface.name}"
                self._dialogue.warn(f"{where} seems to come from DHCP. A server needs a static address.")

    def _look_for_other_servers(self, local: Settings, policy: str) -> None:
        """Before a first server starts, warn or fail if another DHCP server answers on its interfaces."""
        if self._is_join:  # the other servers of the swarm would answer
            return
        if self._change_over is not None:  # the change-over looks later, when the old server should have stopped
            return
        dialogue = self._dialogue
        shared = document.read(policy, "the shared configuration", lambda values: True).values  # validated before
        if self._export is not None:
            require_no_other_server(local, shared, dialogue, is_accepted=self._options.yes)
        else:
            confirm_other_servers(served_interfaces(local, shared), dialogue)

    def _write_secrets(self, local: Mapping[str, object], secret: bytes | None) -> None:
        """Write the key: the ``secret`` of a join token, or a new key if there is none yet. Then write the token."""
        key_file = Path(str(local[schema.KEY_FILE.key]))
        is_new = secret is not None or not key_file.exists()
        if is_new:
            write_file(key_file, (secret or new_secret()) + b"\n")
        self._write_token(local, key_file, is_new=is_new)

    def _write_token(self, local: Mapping[str, object], key_file: Path, *, is_new: bool) -> None:
        """Derive the dashboard's token from the key, unless the operator has configured another token file."""
        token_file = self._instance.file("token")
        if local.get(schema.HTTP_TOKEN_FILE.key) == str(token_file) and (is_new or not token_file.exists()):
            write_file(token_file, f"{join_token.dashboard_token(signing_secret(key_file))}\n".encode())

    # --- after the start --------------------------------------------------------------------------

    def _finish(self, links: Sequence[Link]) -> replies.Status:
        """Apply or await the policy, and return the status once the server is ready or the time is up."""
        instance = self._instance
        if instance.unfinished.exists():
            if policy := instance.unfinished.read_text():
                instance.daemon.ask(commands.CONFIG_APPLY, toml=policy, source="ddhcp init")
            else:
                self._dialogue.say("Waiting for the shared configuration ...")
                timeout_s = getattr(self._options, "timeout", READY_TIMEOUT_S)
                status = self._instance.wait(self._has_policy, timeout_s)
                if not self._has_policy(status):
                    self._dialogue.warn(
                        "no server has answered. Check that the first one runs, that the token is its own, and that "
                        "both firewalls let UDP ports 1234 to 1236 pass. This server keeps trying."
                    )
                    return status
            for link in links:
                self._add_own_network(link)
            instance.unfinished.unlink()
        return self._instance.wait(_is_ready, READY_TIMEOUT_S)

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

    def _has_found_interfaces(self, status: replies.Status) -> bool:
        """Return whether the daemon serves each subnet in which this machine has an address, or says why not."""
        addresses = own_addresses()
        subnets = self._instance.daemon.ask(commands.SUBNETS)["subnets"]
        unserved = [IPv4Network(subnet["network"]) for subnet in subnets if not subnet["interfaces"]]
        serves_all = not any(address in network for network in unserved for address in addresses)
        return serves_all or bool(summary.held_back(status))
