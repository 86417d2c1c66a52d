"""Reload the configuration file, on SIGHUP or ``ddhcpctl reload``, and apply the settings that need no restart.

``prepare_reload`` reads and validates the file in a thread, and returns a ``Change``. ``ReloadRunner`` then applies
that change in the event loop. An invalid file changes nothing.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from ..console.errors import StartError
from ..core import NodeConfig
from ..settings import Entries, Settings, schema
from .core_config import hook_command, swarm_keys
from .logs.event_log import EventLog
from .logs.setup import make_handler
from .process.sd_notify import ServiceManager
from .runtime.deferred import Deferred
from .shared_config.manager import ConfigManager
lazy from .config_check import require_startable
lazy from .config_review import abridged, reload_warnings

if TYPE_CHECKING:
    from ..control_protocol import replies

_LOG_KEYS = tuple(setting.key for setting in schema.SETTINGS if setting.table == "log")


@dataclass(frozen=True, slots=True)
class Change:
    """A validated configuration change, ready to apply.

    ``hook``: the parsed command. ``handler``: the new log handler, or None if unchanged. ``applied``,
    ``needs_restart``: the changed keys and tables.
    """

    settings: Settings
    config: NodeConfig
    hook: list[str] | None
    handler: logging.Handler | None
    applied: tuple[str, ...]
    needs_restart: tuple[str, ...]
    warnings: list[str]


def level_number(settings: Settings) -> int:
    """Return the configured :mod:`logging` level."""
    return logging.getLevelNamesMapping()[settings[schema.LOG_LEVEL].upper()]


def log_handler(settings: Settings) -> logging.Handler:
    """Open the configured destination of the log. Raises :class:`StartError`."""
    file = settings[schema.LOG_FILE]
    syslog = settings[schema.SYSLOG]
    if not settings.is_given(schema.SYSLOG) and settings[schema.DAEMONIZE] and file is None:
        syslog = True  # a daemon in the background has no console
    try:
        return make_handler(file=file, syslog=syslog, as_json=settings[schema.LOG_FORMAT] == "json")
    except OSError as error:
        raise StartError(f"cannot log to {file or 'syslog'}: {error.strerror or error}; use --log-file PATH") from None


def prepare_reload(read: Callable[[], Settings], shared: ConfigManager) -> Change:
    """Validate the settings that ``read()`` returns, and compare them with the active ones. Raises StartError."""
    old = shared.effective.local
    new = read()
    applied = _changed_keys(old, new, reloadable=True)
    applied_tables = _changed_tables(old, new)
    needs_restart = _changed_keys(old, new, reloadable=False)
    reloadable_keys = [setting.key for setting in schema.SETTINGS if setting.reloadable]
    settings = old.with_values_from(new, reloadable_keys, applied_tables)
    settings.file = new.file
    settings.lines = new.lines
    needs_new_handler = any(key in _LOG_KEYS and key != schema.LOG_LEVEL.key for key in applied)
    if needs_restart:  # otherwise an error would show only at the next start, perhaps after a power cut
        require_startable(new, shared.shared)
    config = replace(shared.prepare_reload(settings), keys=swarm_keys(settings))
    return Change(
        settings=settings,
        config=config,
        hook=hook_command(settings),
        handler=log_handler(settings) if needs_new_handler else None,
        applied=(*applied, *applied_tables),
        needs_restart=tuple(needs_restart),
        warnings=abridged(reload_warnings(shared.effective, shared.reloaded)) if applied or applied_tables else [],
    )


@dataclass(eq=False, repr=False)
class ReloadRunner:
    """Reloads the configuration in a thread, so that a large file does not delay clients.

    ``background`` runs ``prepare`` in a thread. ``apply`` is then called in the event loop.
    """

    prepare: Callable[[], Change] | None  # None if there is nothing to reload
    log: EventLog
    service: ServiceManager
    background: Callable[[Callable[[], Change]], Deferred[Change]]
    apply: Callable[[Change], None]
    _is_running: bool = False
    _next: Deferred[replies.Reloaded] | None = None  # requested during a running reload

    def start(self, dry_run: bool = False) -> Deferred[replies.Reloaded]:
        """Start a configuration reload, whose result lists the applied settings. A ``dry_run`` applies none.

        An invalid configuration changes nothing and fails with ValueError. Raises ValueError without a configuration
        file.
        """
        if self.prepare is None:
            raise ValueError("this daemon was started without a configuration file; restart it to change its options")
        if self._is_running:
            if dry_run:
                raise ValueError("a reload is in progress; try again in a moment")
            self._next = self._next or Deferred()
            return self._next
        self.service.reloading()
        result: Deferred[replies.Reloaded] = Deferred()
        prepared = self.background(self.prepare)
        self._is_running = True
        prepared.then(partial(self._on_prepared, result, dry_run))
        return result

    def _on_prepared(self, result: Deferred[replies.Reloaded], dry_run: bool, change: Change | Exception) -> None:
        self._is_running = False
        answer: replies.Reloaded | Exception = RuntimeError("internal error; see the daemon's log")
        try:
            if isinstance(change, Exception):
                raise change
            if not dry_run:
                self._put_in_force(change)
            elif change.handler is not None:
                change.handler.close()
            answer = {"applied": list(change.applied), "needs_restart": list(change.needs_restart)}
            if change.warnings:
                answer["warnings"] = change.warnings
        except StartError as error:
            lines = str(error).splitlines()
            if not dry_run:
                self.log.write(logging.ERROR, "reload-failed", {"because": lines[0], "problems": len(lines)})
            answer = ValueError("; ".join(lines))
        finally:
            self.service.ready()
            result.settle(answer)
            if self._next is not None:
                following = self._next
                self._next = None
                self.start().then(following.settle)

    def _put_in_force(self, change: Change) -> None:
        self.apply(change)
        fields = {"applied": ",".join(change.applied), "needs_restart": ",".join(change.needs_restart)}
        self.log.write(logging.INFO, "reloaded", {name: keys or "none" for name, keys in fields.items()})


def _changed_keys(old: Settings, new: Settings, *, reloadable: bool) -> list[str]:
    settings = (setting for setting in schema.SETTINGS if setting.reloadable == reloadable)
    return [setting.key for setting in settings if old[setting] != new[setting]]


def _changed_tables(old: Settings, new: Settings) -> list[str]:
    return [entries.name for entries in schema.ENTRIES if _values(old, entries) != _values(new, entries)]


def _values(settings: Settings, entries: Entries) -> list[dict[str, object]]:
    return [dict(entry.values) for entry in settings.all_of(entries)]
