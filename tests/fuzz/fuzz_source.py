"""Decode fuzzer input into values. Any bytes are valid, and small mutations cause small changes."""

from collections.abc import Sequence


class Source:
    """Reads values from the front of ``data``; zeros when it is used up."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    def __bool__(self) -> bool:
        """Return whether unread input remains."""
        return self._at < len(self._data)

    def bytes(self, size: int) -> bytes:
        """The next ``size`` bytes, or as many as there are."""
        start, self._at = self._at, self._at + size
        return self._data[start : self._at]

    def fixed(self, size: int) -> bytes:
        """The next ``size`` bytes, filled up with zeros."""
        return self.bytes(size).ljust(size, b"\0")

    def some(self) -> bytes:
        """Read a length-prefixed string of up to 255 bytes."""
        return self.bytes(self.number(1))

    def number(self, size: int) -> int:
        """An unsigned number of ``size`` bytes."""
        return int.from_bytes(self.fixed(size), "big")

    def short(self) -> bytes:
        """Read a length-prefixed string of up to 7 bytes."""
        return self.bytes(self.below(8))

    def edge(self, size: int) -> int:
        """Read an unsigned number of ``size`` bytes that is small, or near the signed or unsigned limit."""
        limit = 1 << 8 * size
        return self.pick((0, 1, 2, 3, 60, limit // 2, limit - 2, limit - 1))

    def below(self, bound: int) -> int:
        """A number from 0 to ``bound`` - 1; ``bound`` is at most 256."""
        return self.number(1) % bound

    def flag(self) -> bool:
        """Read a Boolean."""
        return bool(self.number(1) & 1)

    def pick[T](self, values: Sequence[T]) -> T:
        """One of up to 256 values."""
        return values[self.below(len(values))]
