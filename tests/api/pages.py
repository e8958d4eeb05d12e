"""Opens the web UI in a browser, and finds its parts."""

import re
import shlex
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from scenarios.real.hosts import Host
from tests.api.api_service import Service
from tests.helpers.nodes import GENEROUS, wait_for

if TYPE_CHECKING:
    from playwright.sync_api import Browser, ConsoleMessage, Locator, Page


@contextmanager
def opened(
    browser: Browser,
    api: Service,
    animated: bool = False,
    refused: Collection[int] = (),
    width: int = 1100,
    height: int = 700,
    has_touch: bool = False,
) -> Iterator[Page]:
    """Opens the page with the token, and waits until it is live. Errors in the page and requests to other sites fail
    the test, except responses with the HTTP statuses in `refused`. Animations are off by default, because they keep
    the CPU busy."""
    context = browser.new_context(
        viewport={"width": width, "height": height},
        reduced_motion="no-preference" if animated else "reduce",
        has_touch=has_touch,
    )
    context.set_default_timeout(1000 * GENEROUS)
    page = context.new_page()
    errors: list[str] = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.on("console", lambda message: errors.append(message.text) if _is_error(message) else None)
    page.on(
        "request", lambda request: None if request.url.startswith((api.url, "data:")) else errors.append(request.url)
    )
    page.goto(f"{api.url}/#token={api.token}")
    page.wait_for_selector("#live.good", state="attached")
    with context:
        yield page
    unexpected = [error for error in errors if not any(f"status of {status} " in error for status in refused)]
    assert not unexpected, unexpected


def _is_error(message: ConsoleMessage) -> bool:
    # Daemons without an interface record no connections, and the page asks an exit node for them by itself.
    is_not_recorded = message.location["url"].endswith("/connections") and "status of 409 " in message.text
    return message.type == "error" and not is_not_recorded


def until(page: Page, condition: str) -> None:
    """Wait until the condition holds in the page. The browser driver's own wait does not work here, because it needs
    something that the page's Content-Security-Policy forbids."""
    wait_for(condition, lambda: bool(page.evaluate(condition)), 20)


def row(page: Page, name: str) -> Locator:
    return page.locator(".rows .row", has=page.locator(".cell.name", has_text=re.compile(rf"^{name}")))


def choose(page: Page, name: str, *modifiers: Literal["Shift"]) -> None:
    """Click the name of a machine. Other parts of its row are buttons."""
    row(page, name).locator(".cell.name").click(modifiers=modifiers)


def wait_for_message(page: Page, words: str) -> None:
    """Wait for a message of the kind that disappears after some seconds. Call this before waiting for anything else."""
    page.locator("#toasts").get_by_text(words, exact=True).wait_for()


def open_tab(page: Page, name: str) -> None:
    page.get_by_role("link", name=name, exact=True).click()
    page.locator("#tabs [aria-current]", has_text=name).wait_for()


def open_rules(page: Page) -> None:
    open_tab(page, "Rules")
    rules_text(page).wait_for()


def rules_text(page: Page) -> Locator:
    return page.get_by_role("textbox", name="Rules")


def press(page: Page, name: str) -> None:
    """Press a button in the dialog, or in the page if no dialog is open."""
    page.locator("dialog[open], body:not(:has(dialog[open])) main").get_by_role("button", name=name, exact=True).click()


@contextmanager
def browser_on(host: Host, chromium: str, folder: Path) -> Iterator[Browser]:
    from playwright.sync_api import sync_playwright

    launcher = folder / "chromium"
    launcher.write_text(f'#!/bin/sh\nexec {shlex.join(host.command_line([chromium]))} "$@"\n')
    launcher.chmod(0o700)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=launcher, args=["--no-sandbox", "--no-proxy-server"])
        yield browser
        browser.close()
