"""Draws address block ownership as text, with one letter per owner so that it works without colour."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network
from typing import TYPE_CHECKING

from .formatting import Text, safe

if TYPE_CHECKING:
    from ..control_protocol import replies

COLUMNS = 64  # cells in a row; with the row's first address beside it, 80 columns
ROWS = 16
LETTERS = "abcdefghijklmnopqrstuvwxyz"  # for the largest owners; the rest share one symbol
OTHERS = "*"
OURS, FREE, TENTATIVE, CLAIMING, BLOCKED = "#", "·", "?", "+", "x"
COLOURS = ("cyan", "yellow", "magenta", "blue", "red", "bright_cyan", "bright_yellow", "bright_magenta", "bright_blue")

_STATE_SYMBOLS = {1: TENTATIVE, 3: CLAIMING, 5: BLOCKED}


class PoolMap:
    """The daemon's address block ownership map, with a symbol and colour per owner."""

    def __init__(self, found: replies.Map, network: IPv4Network, block_size: int) -> None:
        self._found = found
        self._network = network
        self._block_size = block_size
        self.blocks = [0] * len(found["owners"])
        for _, owners in found["cells"]:
            for slot, state, blocks in owners:
                if state in (2, 4):
                    self.blocks[slot] += blocks
        self.symbols: dict[int, tuple[str, str]] = {}
        rank = 0
        for slot in sorted(range(len(self.blocks)), key=lambda slot: -self.blocks[slot]):
            if found["owners"][slot]["self"]:
                self.symbols[slot] = OURS, "bold green"
            elif self.blocks[slot]:
                letter = LETTERS[rank] if rank < len(LETTERS) else OTHERS
                self.symbols[slot] = letter, COLOURS[rank % len(COLOURS)]
                rank += 1

    def rows(self) -> list[Text]:
        """Render the rows of the block ownership map, each labelled with its first address."""
        size = self._found["cell_size"]
        cells = -(-(self._found["end"] - self._found["first"]) // size)
        symbols = [(FREE, "dim")] * cells
        for cell, owners in self._found["cells"]:
            if cell < cells:
                symbols[cell] = self._symbol(owners)
        rows = []
        base = int(self._network.network_address) + self._found["first"] * self._block_size
        for start in range(0, cells, COLUMNS):
            row = Text(f"{IPv4Address(base + start * size * self._block_size)!s:15} ", style="default", no_wrap=True)
            for symbol, style in symbols[start : start + COLUMNS]:
                row.append(symbol, style=style)
            rows.append(row)
        return rows

    def _symbol(self, owners: list[list[int]]) -> tuple[str, str]:
        """Choose the character for one cell of the pool map: that of the node that owns most of its address blocks."""
        slot, state, _ = max(owners, key=lambda row: (row[1] in (2, 4), row[2]))
        if state in _STATE_SYMBOLS:
            return _STATE_SYMBOLS[state], "dim"
        return self.symbols.get(slot, (OTHERS, "default"))

    def legend(self) -> list[Text]:
        """Return one legend line of the pool map per owning node, largest first."""
        lines = []
        for slot, (symbol, style) in sorted(self.symbols.items(), key=lambda item: -self.blocks[item[0]])[
            : len(LETTERS)
        ]:
            owner = self._found["owners"][slot]
            who = owner.get("name") or owner["address"] or owner["node_id"]
            line = Text(f"{symbol} ", style=style)
            line.append(f"{safe(who)}{' (this server)' if owner['self'] else ''}  ", style="default")
            line.append(f"{self.blocks[slot]} block{'' if self.blocks[slot] == 1 else 's'}", style="dim")
            lines.append(line)
        size = self._found["cell_size"]
        one = "one block" if size == 1 else f"{size} blocks"
        lines.append(
            Text(
                f"{FREE} free   {TENTATIVE} being claimed   {CLAIMING} being claimed here   cell: {one}",
                style="dim",
            )
        )
        return lines
