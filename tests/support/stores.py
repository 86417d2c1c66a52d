"""Writing and loading a lease store."""

from pathlib import Path

from ddhcp.core.effects import StoreEffect
from ddhcp.store.contents import StoreContents
from ddhcp.store.database import SqliteStore


def committed(path: Path, *effects: StoreEffect) -> None:
    store = SqliteStore(path)
    store.commit(effects)
    store.close()


def load_store(path: Path) -> StoreContents:
    store = SqliteStore(path)
    try:
        return store.load()
    finally:
        store.close()
