"""Types that mypy keeps apart, although their values are plain integers and bytes.

Calling one converts nothing. It is done only where a value is computed, decoded or loaded.
"""

from __future__ import annotations

from typing import NewType

BlockIndex = NewType("BlockIndex", int)  # a block's offset from the home prefix, in blocks
