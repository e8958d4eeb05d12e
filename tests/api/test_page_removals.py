"""The web UI names what a removal breaks before it acts, and afterwards shows the warnings of the command."""

import pytest

from tests.api.api_service import api_service
from tests.api.pages import choose, open_tab, opened, press, row
from tests.helpers.loopback import daemon_factory, form_mesh

pytestmark = pytest.mark.long


def test_an_eviction_names_the_records_and_rules_that_it_breaks(browser, tmp_path):
    with daemon_factory() as make:
        ada, nas, other = (make(tmp_path / name) for name in ("ada", "nas", "other"))
        for daemon in (ada, nas, other):
            daemon.start()
        form_mesh("home", ada, nas, other)
        ada.does("name", "add", "wiki", "nas")
        ada.does("rules", "apply", "-", "--yes", input="allow: [{from: ada}, {from: other, to: nas}]")
        with api_service(ada.socket) as api, opened(browser, api, refused=[404, 503]) as page:
            dialog = page.get_by_role("dialog")
            row(page, "nas").get_by_role("checkbox").click()
            page.locator("#selection [data-action=evict]").click()
            dialog.locator("[name=number]").fill("1")
            press(page, "Evict")
            dialog.get_by_text("the DNS record wiki").wait_for()
            page.keyboard.press("Escape")

            choose(page, "nas")
            page.locator("#detail").get_by_role("button", name="Evict…").click()
            dialog.locator("[name=name]").fill("nas")
            press(page, "Evict")
            assert "the access rules refer to" in dialog.get_by_text("the DNS record wiki").inner_text()
            assert "nas" in ada.members("home")
            press(page, "Evict")
            dialog.get_by_text("smeg-cli name remove home wiki").wait_for()
            press(page, "Close")

            open_tab(page, "Settings")
            press(page, "Leave a mesh…")
            press(page, "Leave")
            dialog.get_by_text("press Leave again").wait_for()
            press(page, "Leave")
            dialog.get_by_text("Its root key was never saved").wait_for()
            assert list(ada.state.glob("meshes/*.left-1/root.key"))
