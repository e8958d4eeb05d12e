"""The tab People treats a person as one thing, and the tab Rules counts her before she joins."""

import pytest

from tests.api.api_service import api_service
from tests.api.pages import open_rules, open_tab, opened, press, row, rules_text, wait_for_message
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for_value

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def mesh(tmp_path_factory):
    folder = tmp_path_factory.mktemp("person")
    with daemon_factory() as make:
        ada, nas, laptop = (make(folder / name) for name in ("ada", "nas", "laptop"))
        for daemon in (ada, nas, laptop):
            daemon.start()
        form_mesh("home", ada, nas, laptop)
        ada.does("grant", "laptop", "--owner", "bo", "--tag", "staff", "--lasts", "30d")
        with api_service(ada.socket) as api:
            yield ada, laptop, api


def press_in_row(page, person, button):
    page.get_by_role("row").filter(has=page.get_by_role("button", name=person, exact=True)).get_by_text(button).click()


def test_a_draft_from_before_the_first_rules_shows_them_and_a_preview_names_an_invited_guest(browser, mesh):
    ada, _, api = mesh
    ada.does("invite", "--member", "--owner", "priya", "--reach", "nas:ssh")
    with opened(browser, api, refused=[409]) as page:
        dialog = page.get_by_role("dialog")
        open_rules(page)
        mine = "allow:\n  - {from: tag:staff, to: nas, ports: http}\n"
        rules_text(page).fill(mine)
        ada.does("rules", "apply", "-", "--yes", input=f"{mine}  - {{from: user:priya, to: ada}}\n")
        page.get_by_text("Version 1 by ada").wait_for()
        page.reload()
        press(page, "Apply")
        dialog.get_by_text("priya (invited) will lose everything on ada").wait_for()
        press(page, "Apply")
        dialog.locator("pre", has_text="{from: user:priya, to: ada}").wait_for()
        assert ada.ask("rules", mesh="home")["version"] == 1
        press(page, "Replace")
        page.get_by_text("Version 2 by ada").wait_for()


def test_her_row_shows_what_she_may_reach_and_a_guest_invitation_changes_no_terms(browser, mesh):
    ada, _, api = mesh
    ada.does("rules", "apply", "-", "--yes", "--replace", input="allow: [{from: tag:staff, to: nas, ports: https}]")
    ada.does("invite", "--member", "--owner", "bo", "--reach", "ada:ssh")
    with opened(browser, api) as page:
        open_tab(page, "People")
        row = page.get_by_role("row", name="laptop")
        row.get_by_text("https on nas, only from laptop; ssh on ada, only from bo (invited)").wait_for()
        assert row.locator("[data-heading=Tags]").inner_text() == "staff"
        assert row.locator("[data-heading=Invitations]").inner_text() == "1 open, 1 as a guest"
        press(page, "bo")
        page.get_by_role("dialog").get_by_role("listitem").get_by_text("https on nas").wait_for()
        press(page, "Close")
        press_in_row(page, "bo", "Invite…")
        chosen = page.get_by_label("Access lasts").locator(":checked")
        assert chosen.text_content().startswith("Until"), "a permanent invitation does not outweigh her laptop"


def test_an_invited_person_has_extend_and_her_tag_is_offered_and_a_row_of_her_reach_is_one_item(browser, mesh):
    ada, _, api = mesh
    ada.does("invite", "--member", "--owner=omar", "--lasts=1d", "--tag=audit", "--reach=nas", "--reach=nas:80")
    with opened(browser, api) as page:
        open_tab(page, "People")
        press_in_row(page, "omar", "Reach…")
        page.get_by_role("dialog").get_by_role("button", name="Remove", exact=True).first.click()
        wait_for_message(page, "The reach of omar was changed")
        assert ada.ask("rules", mesh="home")["reaches"]["user--omar"] == ["nas:80"]
        press_in_row(page, "omar", "Extend…")
        press(page, "Invite again…")
        page.get_by_role("heading", name="Invite a machine for omar").wait_for()
        press(page, "Cancel")
        open_rules(page)
        page.locator("[name=source]").select_option("tag:audit")


def test_a_bad_tag_for_a_selection_stands_at_its_field(browser, mesh):
    with opened(browser, mesh[2], refused=[422]) as page:
        row(page, "nas").get_by_role("checkbox").click()
        page.locator("#selection [data-action=tag]").click()
        page.get_by_role("textbox", name="Tags").fill("my_db")
        press(page, "Save")
        assert page.locator("dialog [aria-invalid=true]").input_value() == "my_db"


def test_a_name_of_spaces_is_refused(browser, mesh):
    with opened(browser, mesh[2]) as page:
        open_tab(page, "People")
        press(page, "Add a person…")
        name = page.locator("dialog [name=owner]")
        name.fill("  ")
        assert not name.evaluate("input => input.checkValidity()")


def test_her_next_machines_get_her_tags_and_expiry_also_after_the_only_one_has_left(browser, mesh):
    ada, laptop, api = mesh
    ada.does("grant", "laptop", "--owner", "cy")
    laptop.does("leave-mesh", "home", "--yes")

    def terms(kind):
        rows = ada.ask("owned-machines", mesh="home", owner="user--cy", tokens=True, departed=True)[kind]
        return {each.get("name"): ("staff" in each["tags"], round((each["ends"] - ends) / 60)) for each in rows}

    (ends,) = (each["ends"] for each in ada.ask("owned-machines", mesh="home", departed=True)["machines"])
    with opened(browser, api) as page:
        dialog = page.get_by_role("dialog")
        open_tab(page, "People")
        page.get_by_text("laptop (left)").wait_for()
        press_in_row(page, "cy", "Invite…")
        dialog.get_by_text("It gets the tags of this person's other machines: staff.").wait_for()
        dialog.get_by_text("Several machines").click()
        dialog.get_by_label("Type").select_option("1")
        press(page, "Invite")
        dialog.get_by_role("heading", name="Token for cy").wait_for()
        dialog.get_by_text("It can be used until").wait_for()
        page.keyboard.press("Escape")
        dialog.get_by_role("alert").get_by_text("cannot be shown again").wait_for()
        press(page, "Close")
        wait_for_value("her token", lambda: terms("tokens"), {None: (True, 0)}, 20)

        for name in ("cy-phone", "cy-phone-2"):
            press_in_row(page, "cy", "Add a phone…")
            dialog.get_by_label("Endpoint").fill("192.0.2.1")
            press(page, "Add")
            dialog.get_by_text(f"{name} was added").wait_for()
            press(page, "Close")
            page.get_by_role("cell", name=name).first.wait_for()
        assert terms("machines") == dict.fromkeys(("laptop", "cy-phone", "cy-phone-2"), (True, 0))
