"""Sort the rows of a list of leases by a column, and keep the first of them."""

from collections.abc import Iterable

from .client_search import Row, address_order
from .lease_columns import SORT_KEYS
lazy from .lease_counts import ENDED_STATES


def is_in_order(column: str, *, is_descending: bool) -> bool:
    """Return whether the daemon already sorts clients by ``column``, so that rows can be streamed."""
    return column == "address" and not is_descending


class Ranking:
    """Chooses ``count`` rows of the client list, in bounded memory, and sorts them by one column.

    A server remembers many departed guests, so ended leases get only the places that the *current* ones leave.
    """

    def __init__(self, column: str, count: int | None, *, is_descending: bool = False) -> None:
        self._key = SORT_KEYS[column]
        self._count = count
        self._is_descending = is_descending
        self._current: list[Row] = []
        self._ended: list[Row] = []
        self.total = 0
        self.last_wanted: Row | None = None  # no client that sorts after it is within the row limit

    @property
    def is_full(self) -> bool:
        """Whether current leases take all places, so that rows which sort later need not be read."""
        return self._count is not None and len(self._current) >= self._count

    def add(self, rows: Iterable[Row]) -> None:
        """Add clients to the list, discarding those that are beyond the row limit."""
        for row in rows:
            self.total += 1
            (self._ended if row["state"] in ENDED_STATES else self._current).append(row)
        if self._count is None:
            return
        if len(self._current) > 2 * self._count:
            self._current = self._sorted(self._current)[: self._count]
            self.last_wanted = self._current[-1] if self._current else None
        if len(self._ended) > 2 * self._count:
            self._ended = self._sorted(self._ended)[: self._count]

    def _sorted(self, rows: list[Row]) -> list[Row]:
        valued = [row for row in rows if self._key(row) is not None]
        valued.sort(key=lambda row: (self._key(row), address_order(row)), reverse=self._is_descending)
        return valued + sorted((row for row in rows if self._key(row) is None), key=address_order)

    def rows(self, skip: int = 0) -> list[Row]:
        """Return the chosen clients, sorted. ``skip``: the number of places that earlier pages have taken."""
        by_place = self._sorted(self._current) + self._sorted(self._ended)
        return self._sorted(by_place[skip : self._count])
