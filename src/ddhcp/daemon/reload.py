"""Reload the configuration file, on SIGHUP or ``ddhcpctl reload``, and apply the settings that need no restart.

``Reloader`` reads and validates the file in a thread, and yields a ``Change``. ``ReloadRunner`` then applies that
change in the event loop. An invalid file changes nothing.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from ..console.errors import StartError
from ..core import NodeConfig
from ..settings import Entries, Settings, schema
from .core_config import hook_command
from .logs.event_log import EventLog
from .process.sd_notify import ServiceManager
from .runtime.deferred import Deferred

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


@dataclass(eq=False, repr=False)
class Reloader:
    """Computes the change between the active settings and those that ``read()`` returns.

    ``make_config`` and ``make_handler`` build components from settings, or raise StartError.
    ``require_startable`` raises StartError if a restart with the settings would fail. ``warnings()`` returns the
    warnings that the last result of ``make_config`` has and the active configuration has not.
    """

    settings: Settings
    read: Callable[[], Settings]
    make_config: Callable[[Settings], NodeConfig]
    make_handler: Callable[[Settings], logging.Handler]
    require_startable: Callable[[Settings], None] = lambda settings: None
    warnings: Callable[[], list[str]] = list

    def prepare(self) -> Change:
        """Read and validate the configuration without applying it. Raises StartError."""
        old = self.settings
        new = self.read()
        applied = _changed_keys(old, new, reloadable=True)
        applied_tables = _changed_tables(old, new)
        needs_restart = _changed_keys(old, new, reloadable=False)
        reloadable_keys = [setting.key for setting in schema.SETTINGS if setting.reloadable]
        settings = old.with_values_from(new, reloadable_keys, applied_tables)
        settings.file = new.file
        settings.lines = new.lines
        needs_new_handler = any(key in _LOG_KEYS and key != schema.LOG_LEVEL.key for key in applied)
        if needs_restart:  # otherwise an error would show only at the next start, perhaps after a power cut
            self.require_startable(new)
        return Change(
            settings=settings,
            config=self.make_config(settings),
            hook=hook_command(settings),
            handler=self.make_handler(settings) if needs_new_handler else None,
            applied=(*applied, *applied_tables),
            needs_restart=tuple(needs_restart),
            warnings=self.warnings() if applied or applied_tables else [],
        )

    def accept(self, change: Change) -> None:
        """Record that the configuration ``change`` has been applied."""
        self.settings = change.settings


@dataclass(eq=False, repr=False)
class ReloadRunner:
    """Reloads the configuration in a thread, so that a large file does not delay clients.

    ``background`` runs a function in a thread. ``apply`` is then called in the event loop.
    """

    reloader: Reloader | None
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
        if self.reloader is None:
            raise ValueError("this daemon was started without a configuration file; restart it to change its options")
        if self._is_running:
            if dry_run:
                raise ValueError("a reload is in progress; try again in a moment")
            self._next = self._next or Deferred()
            return self._next
        self.service.reloading()
        result: Deferred[replies.Reloaded] = Deferred()
        prepared = self.background(self.reloader.prepare)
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
        assert self.reloader is not None
        self.apply(change)
        self.reloader.accept(change)
        fields = {"applied": ",".join(change.applied), "needs_restart": ",".join(change.needs_restart)}
        self.log.write(logging.INFO, "reloaded", {name: keys or "none" for name, keys in fields.items()})


def _changed_keys(old: Settings, new: Settings, *, reloadable: bool) -> list[str]:
    settings = (setting for setting in schema.SETTINGS if setting.reloadable == reloadable)
    return [setting.key for setting in settings if old[setting] != new[setting]]


def _changed_tables(old: Settings, new: Settings) -> list[str]:
    return [entries.name for entries in schema.ENTRIES if _values(old, entries) != _values(new, entries)]


def _values(settings: Settings, entries: Entries) -> list[dict[str, object]]:
    return [dict(entry.values) for entry in settings.all_of(entries)]
