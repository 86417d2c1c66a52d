"""Time the dashboard's first rows in Chromium."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from importlib.util import find_spec
from pathlib import Path

from bench.lan_servers import PATIENCE_S
from ddhcp.testbed.forwarder import Forwarder

_FLAGS = (
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
    "--disable-background-networking", "--disable-component-update",
)  # fmt: skip
# Notes the seconds since the navigation began at which each list is first drawn with a row.
_OBSERVER = """
window.shownAt = {};
new MutationObserver(() => {
  for (const [name, rows] of [["clients", "#leases tr"], ["reservations", "#reservations li"]]) {
    if (document.querySelector(rows)) requestAnimationFrame(() => { shownAt[name] ??= performance.now() / 1000; });
  }
}).observe(document, { childList: true, subtree: true });
"""


def is_available() -> bool:
    """Return whether Chromium and Playwright are installed."""
    return shutil.which("chromium") is not None and find_spec("playwright") is not None


@contextmanager
def dashboard(path: Path) -> Iterator[Callable[[], dict[str, float]]]:
    """Yield a function that opens the dashboard at a UNIX socket with an empty cache.

    It returns the seconds until the first rows of "clients" and of "reservations".
    """
    from playwright.sync_api import sync_playwright

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with closing(Forwarder(path)) as forwarder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=list(_FLAGS))

        def visit() -> dict[str, float]:
            with closing(browser.new_context(viewport={"width": 1280, "height": 900})) as context:
                context.set_default_timeout(1000 * PATIENCE_S)
                context.add_init_script(_OBSERVER)
                page = context.new_page()
                page.goto(f"http://127.0.0.1:{forwarder.port}/", wait_until="commit")
                shown = page.wait_for_function("() => shownAt.clients && shownAt.reservations && shownAt")
                return dict(shown.json_value())

        with closing(browser):
            yield visit
