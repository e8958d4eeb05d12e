"""The dialog of the web page that says who may reach whom, in a real browser with real daemons."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.api.api_service import Service, api_service
from tests.loopback import daemon_factory, form_mesh
from tests.nodes import PATIENCE, wait_for

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Locator, Page

pytestmark = pytest.mark.slow

WRONG = "allow:\n  - {from: ada, to: all}\n  - {from: all, to: tag:server, prts: http}\n"
RIGHT = WRONG.replace("prts", "ports")


@contextmanager
def opened(browser: Browser, api: Service) -> Iterator[Page]:
    """Opens the dialog. Errors in the page fail the test."""
    page = browser.new_page(reduced_motion="reduce")
    page.set_default_timeout(20_000 * PATIENCE)
    wrong: list[str] = []
    page.on("pageerror", lambda error: wrong.append(str(error)))
    page.goto(f"{api.url}/#token={api.token}")
    page.locator(".rows .row").first.wait_for()
    open_rules(page)
    yield page
    page.close()
    assert not wrong


def open_rules(page: Page) -> None:
    page.get_by_role("button", name="More…").click()
    page.get_by_role("button", name="Rules Who may").click()
    text_of(page).wait_for()


def text_of(page: Page) -> Locator:
    return page.get_by_role("textbox", name="Rules")


def press(page: Page, name: str) -> None:
    page.locator("dialog").get_by_role("button", name=name, exact=True).click()


def test_an_admin_tries_rules_before_all_members_enforce_them(browser: Browser, tmp_path: Path) -> None:
    with daemon_factory() as make:
        ada, cy = make(tmp_path / "ada"), make(tmp_path / "cy")
        ada.start()
        cy.start()
        form_mesh("paris", ada, cy)
        ada.ask("admin-add", mesh="paris", node="cy")
        rules = lambda: ada.ask("rules", mesh="paris")["text"]  # noqa: E731
        with api_service(ada.socket) as api, opened(browser, api) as page:
            page.get_by_text("No rules. All members reach everything.").wait_for()
            assert "{from: all}" in text_of(page).input_value()
            text_of(page).fill(WRONG)
            press(page, "Apply")
            page.get_by_role("button", name="Line 3").click()
            assert page.evaluate("getSelection().toString()") == WRONG.splitlines()[2]

            # The first press shows what would change.
            text_of(page).fill(RIGHT)
            press(page, "Apply")
            page.get_by_text("lost by cy: everything on all").wait_for()
            assert rules() is None
            page.get_by_label("Bring the former rules back").check()
            press(page, "Apply")
            page.get_by_text("Version 1 is on trial").wait_for()
            press(page, "Keep")
            page.get_by_text("Version 2 by ada").wait_for()
            assert rules() == text_of(page).input_value() == f"{RIGHT}# version: 2\n"
            page.get_by_text("2 enforce this").wait_for()

            # Somebody changes the rules while somebody else writes other ones.
            mine = f"{rules()}  - {{from: cy, to: ada, ports: ssh}}\n"
            text_of(page).fill(mine)
            wait_for("cy has them", lambda: cy.ask("rules", mesh="paris")["version"] == 2, 20)
            cy.does("rules", "apply", "-", "--replace", input="allow: [{from: cy}]\n")
            page.get_by_text("Version 3 by cy").wait_for()
            page.get_by_text("Your text is not applied yet").wait_for()
            page.reload()
            page.locator(".rows .row").first.wait_for()
            open_rules(page)
            assert text_of(page).input_value() == mine
            press(page, "Check")
            page.get_by_text("What would change").wait_for()
            press(page, "Apply")
            page.get_by_role("alert").get_by_text("another admin has changed the rules").wait_for()
            press(page, "Apply")
            page.get_by_text("Version 4 by ada").wait_for()

            ada.ask("admin-remove", mesh="paris", node="cy")
            with api_service(cy.socket) as other, opened(browser, other) as seen:
                wait_for("cy sees the rules", lambda: "# version: 4" in text_of(seen).input_value(), 20)
                press(seen, "Remove")
                press(seen, "Remove")
                seen.get_by_role("alert").get_by_text("this node is not an admin of paris").wait_for()

            press(page, "Remove")
            assert rules() is not None
            press(page, "Remove")
            page.get_by_text("No rules. All members reach everything.").wait_for()
            assert rules() is None
            assert "from: cy, to: ada" in text_of(page).input_value(), "they can be applied again"
            press(page, "Close")

            page.locator(".rows .row", has_text="cy").click()
            page.get_by_role("button", name="Rights…").click()
            page.get_by_label("Tags").fill("server, Office")
            press(page, "Change")
            page.get_by_text("cy has the tags server, office").wait_for()
            wait_for("cy has them", lambda: ada.members("paris")["cy"].get("tags") == ["office", "server"], 20)
            page.locator("#detail").get_by_text("office, server").wait_for()
            page.get_by_role("button", name="Rights…").click()
            page.get_by_label("Tags").fill("server")
            press(page, "Change")
            wait_for("cy has one", lambda: ada.members("paris")["cy"].get("tags") == ["server"], 20)
