"""The web UI reports only changes that have happened, makes each of them once, and cancels what the user cancels."""

import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from smeg.client.codes.code_words import FIRST
from tests.api.api_service import Service, api_service
from tests.api.pages import choose, open_rules, open_tab, opened, press, row, rules_text, wait_for_message
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import wait_for

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page, Route

pytestmark = pytest.mark.slow

Home = tuple[Daemon, Daemon, Service]
HOME = "/api/v2/meshes/home"
DAY = 86400


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Home]:
    """The admin ada and the member cy, and the API of ada."""
    folder = tmp_path_factory.mktemp("real")
    with daemon_factory() as make:
        ada, cy = make(folder / "ada"), make(folder / "cy")
        ada.start()
        cy.start()
        form_mesh("home", ada, cy)
        with api_service(ada.socket) as api:
            yield ada, cy, api


def valid_tokens(api: Service) -> set[str]:
    return {token["id"] for token in api.get(f"{HOME}/tokens")["tokens"]}


def new_code(page: Page) -> str:
    page.keyboard.press("i")
    press(page, "Invite")
    return page.locator("dialog").get_by_label("Command").input_value().split()[-1]


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:subprocess .* is still running:ResourceWarning")  # The server of codes.
def test_the_dialog_of_a_code_follows_only_that_code(browser: Browser, home: Home, tmp_path) -> None:
    ada, _, api = home
    with daemon_factory() as make, opened(browser, api) as page:
        pc1, pc2 = make(tmp_path / "pc1"), make(tmp_path / "pc2")
        pc1.start()
        pc2.start()
        status = page.locator("dialog").get_by_role("status")
        tokens = valid_tokens(api)
        number, word, rest = new_code(page).split("-", 2)
        pc1.ask("join-mesh", token=ada.invite("home"))
        row(page, "pc1").wait_for()
        with page.expect_response("**/tokens?all=true"):
            pass
        assert status.inner_text() == "Waiting for the machine …"

        wrong = next(each for each in FIRST if each != word)
        for _ in range(3):
            pc2.refuses("join-mesh", f"{number}-{wrong}-{rest}")
        status.get_by_text("This code no longer works").wait_for()
        assert valid_tokens(api) == tokens

        press(page, "Close")
        pc2.does("join-mesh", new_code(page))
        status.get_by_text("pc2 has joined").wait_for()


def test_a_change_without_effect_is_not_reported_as_one(browser: Browser, home: Home) -> None:
    ada, _, api = home
    with opened(browser, api) as page:
        dialog = page.locator("dialog")

        def remove_tag(tag: str) -> None:
            for name in ("ada", "cy"):
                row(page, name).get_by_role("checkbox").click()
            page.locator("#selection [data-action=tag]").click()
            dialog.get_by_role("textbox", name="Tags").fill(tag)
            dialog.get_by_label("Action").select_option("revocations")
            press(page, "Save")

        remove_tag("nobodys")
        wait_for_message(page, "Nothing has changed")
        ada.ask("grant", mesh="home", node="cy", tags=["web"])
        remove_tag("web")
        wait_for_message(page, "Changed the tags of 1 of 2 machines")

        choose(page, "cy")
        page.get_by_role("button", name="Tags and permissions…").click()
        dialog.get_by_label("Action").select_option("revocations")
        for subnet in ("192.168.77.0/24", "2001:db8:77::/48"):
            dialog.get_by_label("Subnets that it may share").fill(subnet)
            press(page, "Save")
            dialog.get_by_role("alert").get_by_text(f"cy has no permission to share {subnet}").wait_for()


def test_an_extension_whose_answer_was_lost_is_not_made_twice(browser: Browser, home: Home) -> None:
    ada, _, api = home
    ada.ask("grant", mesh="home", node="cy", owner="carol", lasts=DAY)

    def days_left() -> int:
        return round((ada.members("home")["cy"]["ends"] - time.time()) / DAY)

    def lose_answer(route: Route) -> None:
        route.fetch()
        route.fulfill(status=502, body="Bad Gateway")

    with opened(browser, api, refused=[502]) as page:
        open_tab(page, "People")
        page.route("**/extensions", lose_answer, times=1)
        press(page, "Extend…")
        press(page, "Extend")
        page.locator("dialog").get_by_role("alert").wait_for()
        press(page, "Extend")
        wait_for_message(page, "Extended 1 machine of carol")
        wait_for("one extension", lambda: days_left() == 8, 10)

        held: list[Route] = []
        page.route("**/extensions", lambda route: held.append(route))
        press(page, "Extend…")
        with page.expect_request("**/extensions"):
            press(page, "Extend")
        page.keyboard.press("Escape")
        assert page.locator("dialog[open] .cancel").is_disabled(), "it is too late to cancel"
        held[0].continue_()
        wait_for("a second extension", lambda: days_left() == 15, 10)
    ada.ask("grant", mesh="home", node="cy", never_expires=True)


@pytest.mark.long
@pytest.mark.parametrize(("name", "reach"), [("priya", []), ("omar", ["ada:80"])])
def test_a_cancelled_invitation_leaves_nothing(browser: Browser, home: Home, name: str, reach: list[str]) -> None:
    _, _, api = home
    if reach:
        assert api.ask("POST", f"{HOME}/invites", {"owner": name, "reach": reach, "member": True})[0] == 201

    def state() -> object:
        people = api.get(f"{HOME}/owners")["owners"]
        return valid_tokens(api), {person["name"]: person["reach"] for person in people}

    before = state()
    with opened(browser, api) as page:
        dialog = page.locator("dialog")
        held: list[Route] = []
        page.route("**/invites", lambda route: held.append(route))
        open_tab(page, "People")
        press(page, "Add a person…")
        dialog.locator("[name=owner]").fill(name)
        dialog.get_by_label("Access lasts").select_option("7 days")
        dialog.get_by_role("combobox", name="Destination").select_option("ada")
        press(page, "Invite a Linux machine as a member instead")
        dialog.get_by_label("join as a member").check()
        if reach:
            press(page, "Invite")
            dialog.get_by_text("omar is a guest already").wait_for()
            assert not held
            dialog.get_by_label("This is the same person").check()
        with page.expect_request("**/invites"):
            press(page, "Invite")
        press(page, "Cancel")
        held[0].continue_()
        wait_for_message(page, "The invitation was cancelled")
        assert dialog.is_hidden()
    assert state() == before


def test_a_rule_is_added_once(browser: Browser, home: Home) -> None:
    with opened(browser, home[2]) as page:
        open_rules(page)
        page.get_by_role("combobox", name="Source").select_option("cy")
        page.get_by_role("combobox", name="Destination").select_option("ada")
        for _ in range(2):
            with page.expect_response("**/rules/diff"):
                press(page, "Add rule")
        assert rules_text(page).input_value().count("from: cy, to: ada") == 1


@pytest.mark.long
def test_the_options_of_an_exit_node_in_use_apply_at_once(browser: Browser, home: Home) -> None:
    ada, cy, api = home
    ada.does("grant", "cy", "--exit")
    wait_for("cy may be an exit node", lambda: cy.members("home")["cy"]["rights"]["exit"], 20)
    cy.does("exit", "offer")
    wait_for("ada knows the exit node", lambda: ada.ask("exits")["exits"], 20)
    ada.does("exit", "use", "--except", "203.0.113.0/24")
    with opened(browser, api) as page:
        open_tab(page, "Routes")
        page.get_by_label("Turn the kill switch off").check()
        wait_for_message(page, "The kill switch is off")
        page.get_by_label("local network's DNS server").check()
        wait_for_message(page, "Queries to the local network's DNS server are allowed")
    exits = ada.ask("exits")
    assert (exits["or_direct"], exits["local_names"]) == (True, True)
    assert (exits["chosen"], exits["exceptions"]) == ("", ["203.0.113.0/24"])
    ada.does("exit", "off")


def test_ipv4_that_a_service_needs_is_not_called_off(browser: Browser, home: Home) -> None:
    ada, _, api = home
    ada.does("ipv4", "home", "on")
    api.does("PUT", f"{HOME}/service-addresses/wiki", {"providers": ["ada"], "ports": ["8080"]})
    with opened(browser, api) as page:
        open_tab(page, "Settings")
        press(page, "Turn off IPv4…")
        press(page, "Turn off")
        page.locator("#toasts").get_by_text("addresses in home stay as long as services use them (wiki").wait_for()
        page.get_by_role("button", name="Keep IPv4 on").wait_for()


def test_a_new_expiry_says_nothing_about_an_owner_that_was_set_meanwhile(browser: Browser, home: Home) -> None:
    ada, _, api = home
    with opened(browser, api) as page:
        choose(page, "cy")
        press(page, "Owner and expiry…")
        ada.does("grant", "home", "cy", "--owner", "bob")
        page.get_by_label("Access lasts").select_option(label="No expiry")
        press(page, "Save")
        wait_for_message(page, "The access of cy is permanent")
    assert ada.members("home")["cy"]["owner"] == "bob"


def test_an_exit_node_that_is_added_again_is_not_reported_as_new(browser: Browser, home: Home) -> None:
    with opened(browser, home[2]) as page:
        page.route("**/exits/own", lambda route: route.fulfill(json={"changed": False}))
        open_tab(page, "Routes")
        press(page, "Make ada an exit node")
        wait_for_message(page, "ada was already an exit node")
