"""Time the first rows of the dashboard's pages in Chromium."""

import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from importlib.util import find_spec
from pathlib import Path

from bench.lan_servers import PATIENCE_S
from ddhcp.testbed.forwarder import Forwarder

_PROGRAM = "chromium-headless-shell"
_FLAGS = (
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
    "--disable-background-networking", "--disable-component-update",
)  # fmt: skip
# By name: the address of a page, and its first rows.
PAGES = {
    "overview": ("", "#subnets tbody tr"),
    "clients": ("devices", "#devices tbody tr"),
    "reservations": ("devices?show=reserved", "#devices tbody tr"),
    "device": ("devices/{mac}", "#leases li"),
    "subnets": ("subnets", "#subnets tbody tr"),
    "servers": ("servers", "#servers li, #nodes td"),
    "changes": ("changes", "#changes li"),
    "text": ("text", "textarea"),
}
# Notes the seconds since the navigation began at which the page is first drawn with a row.
_OBSERVER = """
new MutationObserver(() => {
  if (document.querySelector("ROWS")) requestAnimationFrame(() => { window.shownAt ??= performance.now() / 1000; });
}).observe(document, { childList: true, subtree: true });
"""


def is_available() -> bool:
    """Return whether Chromium and Playwright are installed."""
    return shutil.which(_PROGRAM) is not None and find_spec("playwright") is not None


@contextmanager
def dashboard(path: Path, mac: str) -> Iterator[Callable[[str], float]]:
    """Yield a function that opens one of ``PAGES`` at a UNIX socket, with an empty cache.

    It returns the seconds until the page's first rows. ``mac`` is the device whose page is opened.
    """
    from playwright.sync_api import sync_playwright

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with closing(Forwarder(path)) as forwarder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which(_PROGRAM), args=list(_FLAGS))

        def visit(name: str) -> float:
            address, rows = PAGES[name]
            with closing(browser.new_context(viewport={"width": 1280, "height": 900})) as context:
                context.set_default_timeout(1000 * PATIENCE_S)
                context.add_init_script(_OBSERVER.replace("ROWS", rows))
                page = context.new_page()
                page.goto(f"http://127.0.0.1:{forwarder.port}/#/{address.format(mac=mac)}", wait_until="commit")
                return float(page.wait_for_function("() => window.shownAt").json_value())

        with closing(browser):
            yield visit
