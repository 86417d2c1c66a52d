"""Decide when a finding has begun or ended, and which of these changes deserve a message. No I/O.

An episode follows one finding about one subject, from its first appearance to its end. Between its reported beginning
and its end, the finding is "standing".
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from ..health.findings import FAILING, FINDINGS
from ..health.muted import UNKNOWN_WHILE_MUTED
from ..health.occurrences import Finding

RELEARN_S: Final = 90.0  # after a restart, no standing finding ends for this long, as its evidence may return
NEW_DEVICE: Final = "new-device"  # the name of the one alert that is no finding, and so never ends

Key = tuple[str, str]  # a finding's name and subject


@dataclass(frozen=True, slots=True)
class Alert:
    """A finding about one subject, which may be empty. ``since``: when it was first seen, in Unix time."""

    name: str
    subject: str
    level: str
    text: str
    since: float
    has_ended: bool = False
    lasted_s: float = 0.0

    @property
    def key(self) -> Key:
        """What identifies the finding while its text changes."""
        return self.name, self.subject


@dataclass(slots=True)
class _Episode:
    alert: Alert
    seen_at: float
    present_s: float = 0.0  # in total, so that a server in a crash loop is reported too
    gone_at: float | None = None  # None while the finding is present
    has_begun: bool = False
    is_sent: bool = False
    kept_until: float = 0.0


@dataclass(slots=True)
class Changes:
    """The findings that have begun, become failing or ended (``all``), and those that need a message."""

    all: list[Alert] = field(default_factory=list)
    to_send: list[Alert] = field(default_factory=list)


class Episodes:
    """A finding begins once it has been present for a delay, and ends once it has been absent for as long."""

    def __init__(self) -> None:
        self._episodes: dict[Key, _Episode] = {}

    def standing(self, *, is_sent: bool) -> list[Alert]:
        """Return the findings that have begun and not ended: either those that were sent in a message, or the rest."""
        return [each.alert for each in self._episodes.values() if each.has_begun and each.is_sent == is_sent]

    def restore(self, alerts: Iterable[Alert], now: float, *, is_sent: bool) -> None:
        """Restore the findings that :meth:`standing` returned before a restart."""
        for each in alerts:
            self._episodes[each.key] = _Episode(each, now, has_begun=True, is_sent=is_sent, kept_until=now + RELEARN_S)

    def observe(self, problems: Iterable[Finding], delay_s: float, now: float, unix_time: float) -> Changes:
        """Compare the current findings, worst first, with the earlier ones."""
        present = _as_alerts(problems, unix_time)
        changes = Changes()
        self._note_absent(present, changes, delay_s, now, unix_time)
        names = {name for name, _ in (*self._episodes, *present) if not FINDINGS[name].is_quiet}
        for alert in present.values():
            definition = FINDINGS[alert.name]
            episode = self._episodes.setdefault(alert.key, _Episode(alert, now))
            has_worsened = _continue(episode, alert, now)
            if has_worsened or (not episode.has_begun and episode.present_s >= delay_s):
                episode.has_begun = True
                episode.is_sent = False
                changes.all.append(episode.alert)
            needs_message = not definition.is_quiet and names.isdisjoint(definition.follows)
            if episode.has_begun and not episode.is_sent and needs_message:
                episode.is_sent = True
                changes.to_send.append(episode.alert)
        return changes

    def _note_absent(
        self, present: dict[Key, Alert], changes: Changes, delay_s: float, now: float, unix_time: float
    ) -> None:
        """Note when each finding disappeared, and end those that have stayed away for the delay."""
        # While its disk fails, a server cannot judge its partners, and drops those findings. They have not ended.
        unknown = UNKNOWN_WHILE_MUTED if ("store-failing", "") in present else ()
        for episode in [each for key, each in self._episodes.items() if key not in present and key[0] not in unknown]:
            if episode.gone_at is None:
                episode.gone_at = now
                episode.alert = replace(episode.alert, lasted_s=max(0.0, unix_time - episode.alert.since))
            if now >= max(episode.gone_at + delay_s, episode.kept_until):
                self._end(episode, changes)

    def _end(self, episode: _Episode, changes: Changes) -> None:
        del self._episodes[episode.alert.key]
        ended = replace(episode.alert, has_ended=True)
        if episode.has_begun:
            changes.all.append(ended)
        if episode.is_sent:
            changes.to_send.append(ended)


def _as_alerts(problems: Iterable[Finding], unix_time: float) -> dict[Key, Alert]:
    """Make one alert for each subject of each finding."""
    present: dict[Key, Alert] = {}
    for each in problems:
        text = f"{each.text} {each.example}".rstrip() if FINDINGS[each.name].names_clients else each.text
        for subject in each.subjects or ("",):
            present.setdefault((each.name, subject), Alert(each.name, subject, each.level, text, unix_time))
    return present


def _continue(episode: _Episode, alert: Alert, now: float) -> bool:
    """Note that a finding is still present. Returns whether a reported warning has become failing.

    Once reported as failing, a finding keeps that level until it ends.
    """
    before = episode.alert
    if episode.gone_at is None:
        episode.present_s += now - episode.seen_at
    episode.seen_at = now
    episode.gone_at = None
    episode.kept_until = 0.0
    level = FAILING if episode.has_begun and before.level == FAILING else alert.level
    episode.alert = replace(alert, since=before.since, level=level)
    return episode.has_begun and level != before.level
