"""The web UI names what a removal breaks before it acts, and afterwards shows the warnings of the command."""

import pytest

from tests.api.api_service import api_service
from tests.api.pages import choose, open_tab, opened, press, row
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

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


def test_a_phone_and_a_person_are_removed_only_as_they_were_shown(browser, tmp_path):
    with daemon_factory() as make:
        ada = make(tmp_path / "ada")
        ada.start()
        form_mesh("home", ada)
        ada.does("device", "add", "ph", "--owner", "eve")
        ada.does("device", "add", "tablet")
        ada.does("invite", "--owner", "eve")
        ada.does("rules", "apply", "-", "--yes", input="allow: [{from: ada}, {from: ph}]")
        with api_service(ada.socket) as api, opened(browser, api, refused=[404, 409, 503]) as page:
            dialog = page.get_by_role("dialog")
            choose(page, "ph")
            press(page, "Remove…")
            press(page, "Remove")
            dialog.get_by_text("the access rules refer to ph,").wait_for()
            ada.does("device", "renew", "ph")
            press(page, "Remove")
            dialog.get_by_text("ph has another key").wait_for()
            press(page, "Cancel")

            open_tab(page, "People")
            page.get_by_role("row", name="eve").get_by_role("button", name="Remove…").click()
            dialog.locator("[name=name]").fill("eve")
            ada.does("grant", "tablet", "--owner", "eve")
            press(page, "Remove")
            dialog.get_by_text("now also has").wait_for()
            assert len(ada.does("device", "list")["devices"]) == 2
            press(page, "Cancel")

            page.get_by_role("row", name="tablet").get_by_role("button", name="Remove…").click()
            dialog.locator("[name=name]").fill("eve")
            press(page, "Remove")
            page.get_by_role("heading", name="eve was removed").wait_for()


def test_an_undo_the_admitted_members_and_forgetting_are_previewed(browser, tmp_path):
    with daemon_factory() as make:
        ada, nas, other = (make(tmp_path / name) for name in ("ada", "nas", "other"))
        for daemon in (ada, nas, other):
            daemon.start()
        form_mesh("home", ada, nas)
        ada.does("admin", "add", "nas")
        wait_for("nas is an admin", lambda: any(each["self"] for each in nas.does("admin", "list")["admins"]), 20)
        ada.stop()  # So only nas can admit it.
        other.ask("join-mesh", token=nas.ask("invite", mesh="home")["token"])
        ada.start()
        wait_for("ada knows it", lambda: "other" in ada.members("home"), 30)
        ada.does("name", "add", "wiki", "other")
        other.kill9()
        with api_service(ada.socket) as api, opened(browser, api, refused=[404, 409, 503]) as page:
            dialog = page.get_by_role("dialog")
            open_tab(page, "Settings")
            page.get_by_role("row", name="nas").get_by_role("button", name="Remove…").click()
            dialog.locator("[name=undo]").select_option("3600")
            press(page, "Remove")
            assert "in that time: other" in dialog.get_by_text("this undoes what nas has signed").inner_text()
            press(page, "Cancel")

            open_tab(page, "Machines")
            wait_for("other is offline", lambda: ada.members("home")["other"]["state"] == "pruned", 60)
            choose(page, "other")
            page.locator("#detail").get_by_role("button", name="Forget…").click()
            dialog.get_by_text("the DNS record wiki points to other,").wait_for()
            press(page, "Cancel")

            choose(page, "nas")
            page.locator("#detail").get_by_role("button", name="Evict…").click()
            dialog.locator("[name=guests]").check()
            dialog.locator("[name=name]").fill("nas")
            press(page, "Evict")
            dialog.get_by_text("the members that nas admitted: other").wait_for()
            press(page, "Evict")
            dialog.get_by_text("removed with it: other").wait_for()
