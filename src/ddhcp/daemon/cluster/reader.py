"""Read the parts of a binary message one after another."""

import struct
from collections.abc import Callable
from typing import Any


class Reader:
    """``rest``: the bytes that are still unread. The methods raise ``struct.error`` if those are too few."""

    def __init__(self, data: bytes) -> None:
        self.rest = data

    def take(self, size: int) -> bytes:
        """Read so many bytes."""
        if size > len(self.rest):
            raise struct.error("the message is cut short")
        data = self.rest[:size]
        self.rest = self.rest[size:]
        return data

    def unpack(self, layout: struct.Struct) -> tuple[Any, ...]:
        """Read the fields of a layout."""
        return layout.unpack(self.take(layout.size))

    def text(self) -> bytes:
        """Read bytes that follow their length, which is one byte."""
        return self.take(self.take(1)[0])

    def items[T](self, read: Callable[[Reader], T]) -> tuple[T, ...]:
        """Read items up to the end of the message."""
        items = []
        while self.rest:
            items.append(read(self))
        return tuple(items)
