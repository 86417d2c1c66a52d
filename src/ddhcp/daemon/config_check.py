"""Check the configuration against this host, without side effects (``--check-config``)."""

from __future__ import annotations

import os
import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from ..console.errors import SettingsError, StartError
from ..core import Node
from ..core.clients.subnets.client_policy import EXPECTED
from ..core.clients.subnets.network_options import replaced_options
from ..core.events import ClientLinkUp
from ..core.views import NetworkView
from ..dhcp import option_name
from ..settings import Settings, dhcp, load, locate_problems, names, schema, with_error_source
from ..settings.config_warnings import config_warnings
from ..settings.families import networks6
from ..settings.listen_address import parse_listen
from ..settings.setting import Problem
from ..store.location import service_store
from .cli import default_store_path
from .core_config import hook_command, key_source, network_mismatches, network_warnings, node_config, pool_network
from .http.access import READ_ACCESS_HINT, is_private, load_tls
from .http.service import require_libraries
from .http.tokens import read_tokens
from .links.client_link import client_link
from .links.families import as_served, awaits_ipv6_subnet, is_ipv6_only
from .links.host_network import detect_network_defaults
from .links.interfaces import Interface, get_interface
from .names.config import names_config
from .process.privileges import find_identity
from .process.service_user import Service, acting_as, service_of
from .shared_config.manager import is_sharing_enabled
from .shared_config.overlay import overlay
from .shared_config.storage import ConfigFile


def check(local: Settings) -> list[str]:
    """Return configuration warnings, with the shared configuration that the daemon would load.

    Raises :class:`~.errors.SettingsError` with all errors that would prevent startup.
    """
    service, (clients, _) = service_of(local.file), _check_interfaces(local)
    errors = _errors_of(_startup_steps(local, clients))
    access_errors = _errors_of(_access_steps(local))  # also loads the modules that the service's user may not read
    if service is not None and service.identity is not None:
        with acting_as(service.identity):
            access_errors = _errors_of([partial(load, Path(local.file)), *_access_steps(local)])
        access_errors = [f"as user {service.identity.user}: {line}" for line in access_errors]
    if errors or access_errors:
        raise SettingsError([*access_errors, *errors])
    settings, warnings = _with_shared(local, service, clients)
    clients, about_interfaces = _check_interfaces(settings)
    warnings += [*config_warnings(settings), *about_interfaces, *_mismatch_warnings(settings, clients)]
    warnings += [*_missing_options(settings), *_http_access_warnings(settings), *_unwritable_paths(settings)]
    return locate_problems(settings, warnings)


def _errors_of(steps: Iterable[Callable[[], object]]) -> list[str]:
    errors = []
    for step in steps:
        try:
            step()
        except StartError as error:
            errors += str(error).splitlines()
    return errors


def _with_shared(local: Settings, service: Service | None, clients: list[Interface]) -> tuple[Settings, list[Problem]]:
    """Return the settings together with the stored shared configuration, and what of that would not be in force."""
    path = str(service_store(service.name)) if service is not None else local[schema.STORE_PATH]
    if path == "memory" or not is_sharing_enabled(local):
        return local, []
    try:
        shared = ConfigFile(Path(path) if path else default_store_path(local[schema.SERVER_INTERFACE])).peek()
    except (FileNotFoundError, NotADirectoryError):
        return local, []
    except (OSError, ValueError) as error:
        cause = f"{error.strerror}; run this as root" if isinstance(error, OSError) else "it is corrupt"
        return local, [Problem(f"checked without the shared configuration ({cause})")]
    effective = overlay(local, shared, lambda each: node_config(each, pool_network(each, clients), clients))
    inactive = sorted({**effective.rejected, **effective.overridden}.items())
    return effective.settings, [Problem(f"the shared {key} would not be in force: {why}") for key, why in inactive]


def client_networks(settings: Settings) -> list[NetworkView]:
    """Return the networks of the existing client interfaces, with their default options."""
    found = [
        found
        for name in schema.ipv4_interfaces(settings)
        if (found := _find_interface(name)) is not None and found.ipv4
    ]
    if not found:
        return []
    node = Node(node_config(settings, pool_network(settings, found), found), random.Random(0))
    for interface in found:
        defaults = detect_network_defaults(interface) if settings.file else None
        node.handle(ClientLinkUp(replace(client_link(interface), surroundings=defaults)), 0.0)
    return node.client_networks()


def _access_steps(settings: Settings) -> Iterable[Callable[[], object]]:
    """Yield the startup steps that open the hook, keys, tokens and certificates; each raises StartError on failure."""
    yield lambda: hook_command(settings)
    yield lambda: names_config(settings)
    if (keys := key_source(settings)) is not None:
        yield keys
    for setting in (schema.HTTP_TOKEN_FILE, schema.HTTP_READ_TOKEN_FILE):
        if (token := settings[setting]) is not None:
            yield partial(with_error_source, settings, setting, partial(read_tokens, token))
    yield lambda: with_error_source(settings, schema.HTTP_CERT_FILE, lambda: load_tls(settings))
    if settings[schema.REGISTRY_ENDPOINTS]:
        yield lambda: _etcd(settings)


def _startup_steps(settings: Settings, clients: list[Interface]) -> Iterable[Callable[[], object]]:
    """Yield the other startup steps that ``--check-config`` tries."""
    yield lambda: node_config(settings, pool_network(settings, clients), clients)
    user, group = settings[schema.USER], settings[schema.GROUP]
    to_blame = schema.GROUP if user is None else schema.USER
    yield lambda: with_error_source(settings, to_blame, lambda: find_identity(user, group))
    if settings[schema.HTTP_LISTEN] is not None:
        yield lambda: with_error_source(settings, schema.HTTP_LISTEN, require_libraries)
    if (log := settings[schema.LOG_FILE]) is not None:
        yield lambda: with_error_source(settings, schema.LOG_FILE, lambda: _require_directory(Path(log)))


def _etcd(settings: Settings) -> object:
    from .registry.factory import etcd  # optional dependency

    return etcd(settings)


def _require_directory(path: Path) -> None:
    """Raise StartError if ``path`` is a directory or its parent is missing."""
    if path.is_dir():
        raise StartError(f"{path} is a directory; name a file in it")
    if not path.parent.is_dir():
        raise StartError(f"the directory {path.parent} does not exist; make it with: mkdir -p {path.parent}")


# --- warnings ---------------------------------------------------------------------------------------


def _unwritable_paths(settings: Settings) -> Iterable[Problem]:
    """Warn about paths that the current user cannot write; the daemon may run as another user."""
    for setting in (schema.LOG_FILE, names.FILE, schema.PID_FILE, schema.STORE_PATH, schema.CONTROL_SOCKET):
        name = settings[setting]
        if name is None or name == "memory":
            continue
        path = Path(name)
        if setting is names.FILE and not path.parent.is_dir():
            yield Problem(
                f"the directory {path.parent} does not exist; the file is not written until it does", setting.place
            )
            continue
        nearest = next(each for each in (path, *path.parents) if each.exists())
        if not os.access(nearest, os.W_OK):
            yield Problem(f"you may not write to {nearest}; the daemon needs write access", setting.place)


def _check_interfaces(settings: Settings) -> tuple[list[Interface], list[Problem]]:
    """Return the client interfaces that are ready for DHCPv4, and a warning for each that should be but is not."""
    found, warnings = [], []
    has_ipv6 = bool(networks6(settings))
    for name in settings[schema.CLIENT_INTERFACES]:
        interface = _find_interface(name)
        if interface is None:
            reason = "is not on this machine; it is served once it is ready"
        elif is_ipv6_only(settings, name, interface.ipv4 is not None):
            continue
        elif interface.ipv4 is not None:
            found.append(interface)
            continue
        elif as_served(settings, interface) is not interface:
            continue
        elif awaits_ipv6_subnet(settings, interface):
            reason = "has no IPv4 address, so it gets DHCPv6 only, once the shared configuration has its subnet"
        elif has_ipv6:
            reason = "has no IPv4 address, so it gets DHCPv6 only; if that is intended, list it in ipv6-only-interfaces"
        else:
            reason = "has no IPv4 address; it is served once it is ready"
        warnings.append(Problem(f"{name} {reason}", schema.CLIENT_INTERFACES.place))
    return found, warnings


def _mismatch_warnings(settings: Settings, clients: Sequence[Interface]) -> Iterable[Problem]:
    """Warn about client interfaces whose network does not fit the pool."""
    config = node_config(settings, pool_network(settings, clients), clients)
    yield from network_warnings(settings, config, clients)
    for mismatch in network_mismatches(config, clients, len(schema.ipv4_interfaces(settings))):
        yield Problem(mismatch.text, schema.NETWORK_SETTING.place)
    for subnet in config.policy.subnets:
        for code in replaced_options(subnet.network, config.options):
            if code not in subnet.profile.options:
                reason = f"{option_name(code)} does not fit subnet {subnet.name}, whose clients get that of its network"
                yield Problem(f"{reason}; set the option in the subnets that need it", dhcp.GLOBAL_OPTIONS.place)


def _missing_options(settings: Settings) -> Iterable[Problem]:
    """Warn about networks without a router or DNS option, unless it is explicitly empty."""
    for view in client_networks(settings) if settings.file else ():
        lacking = [option_name(code) for code in EXPECTED if code not in view.options]
        if lacking:
            reason = f"clients on {view.interface}, in {view.network}, get no {' and no '.join(lacking)}"
            yield Problem(f'{reason}; set them, or set them to "" if this is intended', dhcp.GLOBAL_OPTIONS.place)


def _http_access_warnings(settings: Settings) -> Iterable[Problem]:
    """Warn if HTTP listens on a public address but would deny every request."""
    listen = settings[schema.HTTP_LISTEN]
    readers = (schema.HTTP_OPEN, schema.HTTP_TOKEN_FILE, schema.HTTP_READ_TOKEN_FILE)
    if listen is not None and not any(settings[each] for each in readers) and not is_private(parse_listen(listen)):
        yield Problem(f"all requests will be denied; {READ_ACCESS_HINT}", schema.HTTP_LISTEN.place)


def _find_interface(name: str) -> Interface | None:
    try:
        return get_interface(name)
    except OSError:  # netlink is unavailable
        return None
