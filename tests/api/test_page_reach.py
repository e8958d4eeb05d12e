"""The tab People changes a guest's reach, and leaves the terms of her next machine to the daemon."""

import pytest

from tests.api.api_service import api_service
from tests.api.pages import open_tab, opened, press
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for_value

pytestmark = pytest.mark.long


def test_a_guests_reach_is_changed_in_her_row_and_her_next_machine_is_like_the_first(browser, tmp_path):
    with daemon_factory() as make:
        ada, nas, laptop = (make(tmp_path / name) for name in ("ada", "nas", "laptop"))
        for daemon in (ada, nas, laptop):
            daemon.start()
        form_mesh("home", ada, nas, laptop)
        ada.does("grant", "laptop", "--owner", "priya", "--tag", "guest", "--lasts", "30d")

        def reaches_nas():
            return ada.ask("why", source="laptop", destination="nas", port="22")["allowed"]

        with api_service(ada.socket) as api, opened(browser, api) as page:
            dialog = page.get_by_role("dialog")
            open_tab(page, "People")
            assert not reaches_nas()
            press(page, "Reach…")
            dialog.get_by_role("combobox", name="Destination").select_option("nas")
            press(page, "Add")
            page.get_by_role("row", name="priya").get_by_text("ssh on nas").wait_for()
            assert reaches_nas()

            def invite(**lasts):
                press(page, "Invite…")
                dialog.get_by_label("Access lasts").select_option(**lasts)
                dialog.get_by_text("Several machines").click()
                dialog.get_by_label("Type").select_option("1")
                press(page, "Invite")
                dialog.get_by_text("the new one is a guest, and is a client").wait_for()
                press(page, "Close")

            def expiries(kind):
                return {each.get("ends") for each in ada.ask("owned-machines", mesh="home", tokens=True)[kind]}

            (hers,) = expiries("machines")
            invite(index=0)
            wait_for_value("the default is her expiry", lambda: expiries("tokens"), {hers}, 20)
            invite(label="No expiry")
            wait_for_value("a choice wins", lambda: expiries("tokens"), {hers, None}, 20)

            press(page, "Reach…")
            press(page, "Remove")
            wait_for_value("her access", reaches_nas, False, 20)
            assert ada.ask("rules", mesh="home")["text"] is None
