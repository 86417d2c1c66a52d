"""Chromium, and the steps that a user of the dashboard repeats."""

import contextlib
import re
import shutil

from playwright.sync_api import expect, sync_playwright

FLAGS = (
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
    "--disable-background-networking", "--disable-component-update", "--no-proxy-server",
)  # fmt: skip
PATIENCE_MS = 40_000
DESKTOP, PHONE = {"width": 1280, "height": 900}, {"width": 390, "height": 844}
LAPTOP = {"width": 1366, "height": 768}
# The page's own listeners of "hashchange" run first, so the rendering that they queue precedes this timer.
_NAVIGATE = """hash => new Promise((resolve) => {
  if (new URL(hash, location).hash === location.hash) resolve();
  addEventListener("hashchange", () => setTimeout(resolve), { once: true });
  location.hash = hash;
})"""
_WATCH_GLIDES = """() => {
  const { animate } = Element.prototype;
  window.glides = [];
  Element.prototype.animate = function (frames, timing) {
    if (frames.translate) glides.push(this.textContent);
    return animate.call(this, frames, timing);
  };
}"""


@contextlib.contextmanager
def chromium():
    """Start a browser in the caller's network namespace. The headless shell needs far less CPU time than Chromium."""
    program = shutil.which("chromium-headless-shell")
    assert program, "chromium-headless-shell is missing; run `tools/unpack test slow`"
    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=list(FLAGS))
        with contextlib.closing(browser):
            yield browser


@contextlib.contextmanager
def visit(browser, url, viewport=DESKTOP):
    """Open a page with an empty profile. An exception in it, or anything that its policy blocks, fails the test."""
    with contextlib.closing(browser.new_context(viewport=viewport, ignore_https_errors=True)) as context:
        context.set_default_timeout(PATIENCE_MS)
        page, errors = context.new_page(), []
        page.on("pageerror", lambda error: errors.append(f"{error}\n{error.stack}"))
        page.on("console", lambda line: errors.append(line.text) if "Content Security" in line.text else None)
        page.goto(url)
        try:
            yield page
        finally:
            assert errors == []


def go(page, path):
    """Open the page with this address, such as "devices?show=denied", and wait until it has replaced the last one."""
    page.evaluate(_NAVIGATE, f"#/{path}")


def press(page, name):
    """Click a button in the open dialog, or else on the page."""
    page.locator("dialog[open], body:not(:has(dialog[open]))").get_by_role("button", name=name, exact=True).click()


def fill(page, values):
    """Fill in fields of the open form by name, unfolding their groups. A table of options is a dictionary."""
    form = page.locator("#change")
    for name, value in values.items():
        field = form.locator(f'[name="{name} name"]' if isinstance(value, dict) else f'[name="{name}"]')
        field.first.wait_for(state="attached")
        if not field.last.is_visible():
            field.first.locator("xpath=ancestor::details/summary").click()
        if isinstance(value, dict):
            for option, text in value.items():
                if option not in field.evaluate_all("inputs => inputs.map(each => each.value)"):
                    field.last.fill(option)
                row = field.evaluate_all("inputs => inputs.map(each => each.value)").index(option)
                form.locator(f'[name="{name} value"]').nth(row).fill(text)
        elif field.evaluate("field => field.tagName") == "SELECT":
            field.select_option(value)
        elif field.get_attribute("type") == "file":
            field.set_input_files(value)
        else:
            field.fill(value)


def review(page, opener, values=None):
    """Open a form, fill it in, and ask for the difference. Returns the element that shows it."""
    press(page, opener)
    expect(page.locator("#change")).to_be_visible()
    if values:
        fill(page, values)
        press(page, "Review")
    return page.locator("#review")


def confirm(page):
    """Apply the change whose difference is shown. Returns the notice about it."""
    form = page.locator("#change")
    try:
        expect(form.locator("#review, .error").filter(has_text=re.compile(r"\w"))).to_be_visible()
        assert form.locator(".error").inner_text() == ""
        form.locator("[type=submit]").click()
        expect(form).to_have_count(0)
    except AssertionError as failure:
        raise AssertionError(f"the form shows {form.all_inner_texts()}") from failure
    return page.locator("#notice")


def change(page, opener, values=None):
    """Make a change from its button to its notice."""
    review(page, opener, values)
    return confirm(page)


def edit_text(page, edit):
    """Open the configuration as text, and replace it with the result of ``edit``."""
    go(page, "text")
    editor = page.get_by_label("Shared configuration")
    expect(editor).to_have_value(re.compile("subnet"))
    editor.fill(edit(editor.input_value()))


def retry(page, action, path):
    """Press a dialog's last button, lose the answer, and press it again. Returns the notice."""
    expect(page.locator("#change [type=submit]")).to_have_text(action)

    def lose(route):
        assert route.fetch().ok
        route.abort()

    page.route(f"**/api/v1/{path}", lose, times=1)
    press(page, action)
    expect(page.locator("#change .error")).to_contain_text("safe to try again")
    press(page, action)
    expect(page.locator("#change")).to_have_count(0)
    return page.locator("#notice")


def watch_glides(page):
    """Record the devices that glide in the picture of a mesh. A busy machine could miss the animation itself."""
    page.evaluate(_WATCH_GLIDES)


def gliding_devices(page):
    """Return the text of each device that has glided since :func:`watch_glides`."""
    return page.evaluate("glides")


def device_row(page, text):
    return page.locator("#devices tbody tr", has_text=text)
