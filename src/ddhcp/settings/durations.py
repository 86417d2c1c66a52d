"""Value types for settings that are durations."""

from __future__ import annotations

from ..console.durations import read_seconds
from ..core.policy import INFINITE_LEASE_S
from .value_types import BadValue, excerpt

_INFINITE_WORDS = ("infinite", "infinity", "forever", "never", "unlimited")
_DAY_S = 86400


class Seconds:
    """Setting type for a duration in whole seconds, as a number or as text with units."""

    metavar = "SECONDS"

    def __init__(self, low: int, high: int) -> None:
        self.low, self.high = low, high

    def read(self, value: object) -> int:
        """Validate a value from the configuration file and convert it to the setting's type."""
        if isinstance(value, str):
            return self.parse(value)
        if isinstance(value, bool) or not isinstance(value, int | float) or value != value // 1:
            raise BadValue(f'{excerpt(value)} is not a time; give a whole number of seconds, or text such as "5m"')
        return self._checked(int(value))

    def parse(self, text: str) -> int:
        """Parse a command-line argument as the setting's value."""
        if text.strip().lower() in _INFINITE_WORDS:
            raise BadValue(f"{excerpt(text)} is not possible; the longest time is {self.high} seconds")
        seconds = read_seconds(text)
        if seconds is None:
            raise BadValue(f'{excerpt(text)} is not a time; give a whole number of seconds, or text such as "5m"')
        return self._checked(seconds)

    def _checked(self, value: int) -> int:
        if not self.low <= value <= self.high:
            raise BadValue(f"{excerpt(value)} s is out of range; give {self.low} to {self.high} seconds")
        return value

    def describe(self) -> str:
        """Describe the setting's accepted values for the documentation."""
        return f'{self.low} to {self.high} seconds, or text such as "5m"'


def require_unit(value: object) -> None:
    """Raise :class:`BadValue` for a bare number where days are usual, unless it is 0 or at least a day in seconds."""
    text = str(value).strip()
    if text.isdecimal() and 0 < float(text) < _DAY_S:
        raise BadValue(f"{text} has no unit; write {text}d for days, or {text}s for seconds")


class LeaseTime(Seconds):
    """Setting type for a lease time: a duration or "infinite"."""

    def __init__(self) -> None:
        super().__init__(1, INFINITE_LEASE_S)

    def parse(self, text: str) -> int:
        """Parse a command-line argument as the setting's value."""
        return INFINITE_LEASE_S if text.strip().lower() in _INFINITE_WORDS else super().parse(text)

    def describe(self) -> str:
        """Describe the setting's accepted values for the documentation."""
        return 'seconds, or text such as "12h", "7d" or "infinite"'
