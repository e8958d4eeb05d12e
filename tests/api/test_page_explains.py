"""An error or a result in the web UI says what has happened, in the user's words, and offers the next step."""

import re

import pytest

from tests.api.api_service import api_service
from tests.api.pages import open_rules, open_tab, opened, press, rules_text
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

pytestmark = pytest.mark.long

DATE_AND_TIME = r"\d{1,2} \w{3,4} \d{4}, \d\d:\d\d"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """The admin ada, the member cy, and the API of ada."""
    folder = tmp_path_factory.mktemp("explains")
    with daemon_factory() as make:
        ada, cy = make(folder / "ada"), make(folder / "cy")
        ada.start()
        cy.start()
        form_mesh("home", ada, cy)
        with api_service(ada.socket) as api:
            yield ada, cy, api


@pytest.fixture
def page(browser, home):
    with opened(browser, home[2], refused=(400, 404, 409)) as page:
        yield page


def test_a_member_that_may_not_share_is_told_which_admin_to_ask(home):
    _, cy, _ = home
    with api_service(cy.socket) as api:
        error = api.ask("PUT", "/api/v2/shares", {"network": "192.168.1.0/24"})[1]["error"]
    assert error["code"] == "share-not-allowed"
    assert "on an admin's machine (ada)" in error["hint"]


def test_the_page_of_a_member_names_the_admin_to_ask(browser, home):
    _, cy, _ = home
    with api_service(cy.socket) as api, opened(browser, api) as page:
        assert page.locator("#authority:visible").inner_text().endswith("ask an admin (ada).")


def test_saving_a_service_that_was_removed_meanwhile_says_so(page, home):
    ada, _, api = home
    ada.ask("add-service-address", mesh="home", name="shop", providers=["cy"], ports=["80"])
    open_tab(page, "Routes")
    page.get_by_role("row").filter(has_text="shop").get_by_role("button", name="Edit…").click()
    api.does("DELETE", "/api/v2/meshes/home/names/shop")
    wait_for("it is gone", lambda: not ada.ask("shares")["service_addresses"], 20)
    page.get_by_role("dialog").get_by_label("Ports").fill("81")
    press(page, "Save")
    assert page.get_by_role("dialog").get_by_role("alert").inner_text() == "This service no longer exists."


def test_results_name_a_person_without_her_tag_and_have_one_format_of_times(page):
    dialog = page.get_by_role("dialog")
    texts = []

    def read_result(heading):
        dialog.get_by_role("heading", name=heading).wait_for()
        texts.append(dialog.inner_text())
        assert re.search(DATE_AND_TIME, texts[-1])
        press(page, "Close")

    open_tab(page, "People")
    press(page, "Add a person…")
    dialog.locator("[name=owner]").fill("Priya Nair")
    dialog.get_by_label("Access lasts").select_option("7 days")
    dialog.get_by_role("combobox", name="Destination").select_option("cy")
    dialog.get_by_label("Endpoint").fill("192.0.2.1")
    press(page, "Add")
    read_result("priya-nair-phone was added")
    press(page, "Invite…")
    dialog.get_by_text("Several machines").click()
    dialog.get_by_label("Type").select_option("1")
    press(page, "Invite")
    dialog.get_by_label("join as a member").check()
    press(page, "Invite")
    read_result("Token for priya-nair")
    for tab in ("People", "Settings", "History"):
        open_tab(page, tab)
        page.locator("#panel").get_by_text("priya-nair").first.wait_for()
        texts.append(page.locator("#panel").inner_text())

    assert re.findall(r".*(?:user--|UTC|\d{4}-\d\d-\d\d).*", "\n".join(texts)) == []


def test_previous_rules_that_no_longer_fit_go_into_the_editor(page, home):
    ada, _, _ = home
    previous = "allow: [{from: tag:staff, to: ada}]\ntests: [{from: cy, to: ada, port: 22, reach: yes}]\n"
    ada.does("grant", "cy", "--tag", "staff")
    ada.does("rules", "apply", "-", "--yes", "--replace", input=previous)
    ada.does("rules", "apply", "-", "--yes", "--replace", input="allow: [{from: non-guests}]\n")
    ada.does("revoke", "cy", "--tag", "staff")
    version = ada.ask("rules", mesh="home")["version"]

    open_rules(page)
    press(page, "Undo")
    page.get_by_role("heading", name="The previous rules no longer fit the mesh").wait_for()
    press(page, "Edit them")
    page.locator("#panel .mistakes").wait_for()
    assert rules_text(page).input_value() == f"{previous}# version: {version}\n"
    assert ada.ask("rules", mesh="home")["version"] == version

    rules_text(page).fill(rules_text(page).input_value().replace("tag:staff", "non-guests"))
    press(page, "Apply")
    page.get_by_role("heading", name="Apply these rules?").wait_for()
    press(page, "Apply")
    page.get_by_text(f"Version {version + 1} by ada").wait_for()
