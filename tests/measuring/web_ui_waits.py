"""Measures how long a company's admin waits in the web UI, from a click until the answer is shown.

The daemon and `smeg-api` are real, and Chromium runs on their host. All other members are offline. The browser's driver
looks only twice a second after the first 0.3 s, which adds up to half a second.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from scenarios.real.hosts import World
from smeg.errors import LocalError
from tests.api.pages import browser_on, choose, open_rules, open_tab, press, row, rules_text
from tests.conftest import CHROMIUM
from tests.measuring import company
from tests.measuring.admin_commands import Admin
from tests.released.programs import SOURCES

if TYPE_CHECKING:
    from playwright.sync_api import Page


def measure(machines: int) -> Iterator[tuple[str, str]]:
    if CHROMIUM is None:
        raise LocalError("command-failed", "there is no Chromium on this host")
    for size in sorted({10, max(10, machines // 4), machines}):
        with World() as world, TemporaryDirectory() as folder:
            admin = Admin(world, SOURCES, size, scale=1)
            admin.prepare()
            admin.run("smeg-cli", "rules", "apply", "rules.yaml", "--yes").check_returncode()
            with browser_on(admin.node.host, CHROMIUM, Path(folder)) as browser:
                page = browser.new_page(reduced_motion="reduce")
                seconds = _time_steps(page, admin, size)
            yield from ((f"{size:,} members: {step}", f"{each:.1f} s") for step, each in seconds.items())


def _time_steps(page: Page, admin: Admin, machines: int) -> dict[str, float]:
    seconds = {}

    @contextmanager
    def timed(step: str) -> Iterator[None]:
        admin.await_rest()
        started = time.monotonic()
        yield
        seconds[step] = time.monotonic() - started

    dialog = page.get_by_role("dialog")

    with timed("the first load"):
        page.goto(f"http://localhost:51880/#token={admin.token}")
        row(page, "admin").wait_for()

    page.locator("#search").fill("m0")
    choose(page, "m0")
    page.locator("#detail").get_by_role("button", name="Evict…").click()
    dialog.locator("[name=name]").fill("m0")
    with timed("the preview of an eviction"):
        press(page, "Evict")
        dialog.get_by_text("again to continue").wait_for()
    press(page, "Cancel")

    with timed("the tab People"):
        open_tab(page, "People")
        page.get_by_role("button", name="p0", exact=True).wait_for()

    press(page, "Add a person…")
    dialog.locator("[name=owner]").fill("priya")
    dialog.get_by_label("Access lasts").select_option("7 days")
    dialog.get_by_role("combobox", name="Destination").select_option("m0")
    with timed("a guest's file"):
        press(page, "Add")
        dialog.get_by_role("textbox", name="Configuration").wait_for()
    press(page, "Close")

    with timed("the tab Rules"):
        open_rules(page)

    rules_text(page).fill(company.rules(machines, scale=1, port=8443))
    with timed("the preview of rules"):
        press(page, "Check")
        page.locator("#panel li.lost").first.wait_for()

    with timed("the tab History"):
        open_tab(page, "History")
        page.locator("#panel").get_by_text("priya").first.wait_for()
    return seconds
