"""The web page shows what real daemons say about members: who is unreachable, what they offer, and rules on trial."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scenarios.real.hosts import World
from tests.api.api_service import Service, api_service
from tests.api.pages import choose, open_tab, opened, press, row, until, wait_for_message
from tests.helpers import nodes
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import wait_for, wait_for_value

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytestmark = pytest.mark.long

Home = tuple[Daemon, Daemon, Service]
PHONE_WIDTH = 360
OFFICE, OFFICE6 = "192.168.1.0/24", "2001:db8:1::/48"
ONLY_GOSSIP = """table inet only_gossip {
  chain input { type filter hook input priority 0; udp sport != 51800 udp dport != 51800 drop; }
}
"""
"""Also drops the packets on loopback by which WireGuard would use TCP."""


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    """The admin ada and the member cy, and the API of ada."""
    with daemon_factory() as make:
        ada, cy = make(tmp_path / "ada"), make(tmp_path / "cy")
        ada.start()
        cy.start()
        form_mesh("home", ada, cy)
        with api_service(ada.socket) as api:
            yield ada, cy, api


def finds(page: Page, words: str, *names: str) -> None:
    page.locator("#search").fill(words)
    cells = "[...document.querySelectorAll('.rows .cell.name')].map((cell) => cell.firstChild.textContent)"
    wait_for_value(f"{words} finds them", lambda: page.evaluate(cells), list(names), 10)


def test_a_client_that_packets_do_not_reach_has_a_sign_and_a_banner(browser: Browser, world: World) -> None:
    gate = nodes.Node(world.host("gate"), world.wireguard())
    laptop = nodes.Node(world.host("laptop"), world.wireguard(), role="client")
    nodes.start_mesh([gate, laptop], "home")
    address = laptop.address("home")
    wait_for("it answers", lambda: gate.pings(address), 20)

    def is_noted() -> bool:
        gate.pings(address)
        return "not-reached" in [note["code"] for note in gate.call("status")["notes"]]

    laptop.host.run(["nft", "-f", "-"], input=ONLY_GOSSIP)
    wait_for("status notes it", is_noted, 30)
    with api_service(nodes.control_socket(gate.host)) as api, opened(browser, api) as page:
        page.locator("#attention .outage").get_by_text("packets do not reach laptop in home").wait_for()
        page.get_by_role("button", name="Show them").click()
        page.locator("#shown").get_by_text("1 of 2 shown").wait_for()
        row(page, "laptop").locator(".dot.unreachable").click()
        page.locator("#detail").get_by_text("Unreachable:").wait_for()
        open_tab(page, "Map")
        page.locator("#legend").get_by_text("unreachable").wait_for()

        laptop.host.run(["nft", "delete", "table", "inet", "only_gossip"])
        wait_for("the note is gone", lambda: not is_noted(), 30)
        page.locator("#detail .dot.online").wait_for()
        page.get_by_role("button", name="Show them").wait_for(state="detached")


def test_exits_addresses_shares_and_phones_are_shown_and_found(browser: Browser, home: Home, tmp_path: Path) -> None:
    ada, cy, api = home
    ada.does("grant", "cy", "--exit", "--prefix", OFFICE, "--prefix", OFFICE6)
    wait_for("cy may be an exit", lambda: cy.members("home")["cy"]["rights"]["exit"], 20)
    assert not ada.members("home")["cy"]["exit"]
    cy.does("exit", "offer")
    cy.does("share", OFFICE)
    cy.does("share", OFFICE6)
    cy.does("export", "home", "--static", "tablet", "--output", str(tmp_path / "tablet.conf"))
    wait_for_value("ada knows", lambda: ada.members("home")["cy"]["shares"], [OFFICE, OFFICE6], 20)
    wait_for("cy has IPv4", lambda: "ipv4" in ada.members("home")["cy"], 20)
    ipv4 = ada.members("home")["cy"]["ipv4"]
    with opened(browser, api, width=1440) as page:
        page.locator("#shown").get_by_text("2 members, 1 device").wait_for()
        assert all(text in row(page, "cy").inner_text() for text in ("exit", ipv4, OFFICE))
        open_tab(page, "Map")
        assert {"exit node", "device"} <= set(page.locator("#legend span").all_inner_texts())
        open_tab(page, "Machines")
        for words in ("is:exit", "is:sharing", f"{ipv4} cy", "192.168.1.", OFFICE6):
            finds(page, "is:phone", "tablet")
            finds(page, words, "cy")
        finds(page, "is:device", "tablet")
        finds(page, "tabl", "tablet")
        choose(page, "tablet")
        page.get_by_role("button", name="Trace path").click()
        page.locator("#path").get_by_text("blocked: ada to tablet").wait_for()
        press(page, "Evict…")
        press(page, "Evict")
        wait_for_message(page, "tablet was evicted")

        # No route leads to a node's own exit.
        ada.does("exit", "offer")
        cy.does("exit", "offer", "--stop")
        finds(page, "is:exit", "ada")


def test_rules_on_trial_have_a_banner_that_leads_to_them(browser: Browser, home: Home) -> None:
    ada, cy, api = home
    ada.does("rules", "apply", "-", "--confirm", "10m", input="allow: [{from: all}]\n")
    wait_for("every member notes it", lambda: "rules-on-trial" in str(cy.ask("status")["notes"]), 20)
    with opened(browser, api) as page:
        banner = page.locator("#banners").get_by_text("The access rules of home are on trial")
        banner.wait_for()
        page.get_by_role("button", name="Keep or roll back…").click()
        press(page, "Keep")
        banner.wait_for(state="detached")


def test_ipv4_is_turned_off_only_after_a_question(browser: Browser, home: Home) -> None:
    ada, _, api = home
    ada.does("ipv4", "home", "on")
    has_ipv4 = lambda: ada.ask("shares")["meshes"][0]["ipv4_for_all"]  # noqa: E731
    wait_for("all have IPv4", has_ipv4, 20)
    with opened(browser, api) as page:
        open_tab(page, "Settings")
        for answer in ("Cancel", "Turn off"):
            press(page, "Turn off IPv4…")
            page.get_by_text("connections that use them break").wait_for()
            assert has_ipv4()
            press(page, answer)
        wait_for("it is off", lambda: not has_ipv4(), 20)


@pytest.mark.parametrize("width", [PHONE_WIDTH, 620])
def test_on_a_narrow_screen_the_button_of_a_row_is_in_sight(browser: Browser, home: Home, width: int) -> None:
    ada, _, api = home
    ada.does("share", OFFICE, "--site", "thelongnameofanofficesomewhereintheoutskirtsofalargetown")
    wait_for("it is shared", lambda: ada.ask("shares")["shares"], 20)
    with opened(browser, api, width=width) as page:
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        open_tab(page, "Routes")
        button = page.get_by_role("button", name="Stop sharing").bounding_box()
        assert 0 < button["x"] < button["x"] + button["width"] < width
        press(page, "Stop sharing…")
        press(page, "Stop sharing")
        wait_for_message(page, f"{OFFICE} is no longer shared")


@pytest.mark.parametrize("is_ticked", [False, True])
def test_the_question_to_evict_closes_when_the_machine_is_gone(browser: Browser, home: Home, is_ticked: bool) -> None:
    ada, _, api = home
    with opened(browser, api, refused=[404]) as page:
        if is_ticked:
            page.get_by_label("Select cy").check()
        else:
            choose(page, "cy")
        press(page, "Evict…")
        ada.ask("evict", mesh="home", node="cy")
        page.locator("#toasts").get_by_text("had already left or been evicted").wait_for()
        assert not page.get_by_role("dialog").is_visible()


def test_an_evicted_provider_is_called_a_former_member_and_can_be_dropped(browser: Browser, home: Home) -> None:
    ada, _, api = home
    api.does("PUT", "/api/v2/meshes/home/service-addresses/shop", {"providers": ["ada", "cy"], "ports": ["80"]})
    ada.ask("evict", mesh="home", node="cy")
    with opened(browser, api) as page:
        open_tab(page, "Routes")
        former = page.get_by_role("cell", name="A former member")
        former.wait_for()
        press(page, "Edit…")
        provider = page.get_by_role("dialog").get_by_label("Provider 2")
        assert provider.locator("option:checked").inner_text() == former.inner_text()
        provider.select_option("")
        press(page, "Save")
        former.wait_for(state="detached")


def test_a_missing_root_key_is_named_before_an_admin_is_chosen(browser: Browser, home: Home, tmp_path: Path) -> None:
    ada, _, api = home
    ada.does(
        "root",
        "export",
        "home",
        str(tmp_path / "root"),
        "--passphrase-file",
        "-",
        input="a long passphrase of a test\n",
    )
    ada.does("root", "forget", "home")
    with opened(browser, api) as page:
        choose(page, "cy")
        press(page, "Make admin…")
        dialog = page.get_by_role("dialog")
        dialog.get_by_text("The root key, which appoints admins, is not on ada").wait_for()
        assert dialog.get_by_role("button").all_inner_texts() == ["Close"]


def test_a_bad_value_is_named_by_its_label_and_shown_as_typed(browser: Browser, home: Home) -> None:
    _, _, api = home

    def refused(page: Page, label: str, value: str, button: str) -> str:
        page.get_by_role("textbox", name=label).fill(value)
        press(page, button)
        until(page, "document.querySelector('[aria-invalid=true]') !== null")
        assert page.locator("[aria-invalid=true]").input_value() == value
        return page.get_by_role("alert").inner_text()

    with opened(browser, api, refused=[422]) as page:
        open_tab(page, "Routes")
        page.get_by_role("textbox", name="Subnet", exact=True).fill(OFFICE)
        page.get_by_text("Advanced options").click()
        message = refused(page, "Mapped subnet", "<b>x</b>", "Share from ada")
        assert message == "Mapped subnet: '<b>x</b>' is no network"
        open_tab(page, "Machines")
        choose(page, "cy")
        page.get_by_role("button", name="Tags and permissions…").click()
        message = refused(page, "Tags", "web my_db", "Save")
        assert message.startswith("Tags: 'my_db' is not 1 to 63 letters")
        assert message.endswith("(did you mean my-db?)")
        press(page, "Cancel")

        choose(page, "ada")
        page.get_by_role("button", name="Services…").click()
        page.locator("dialog [name=name]").fill("a#b")
        assert page.locator("dialog [name=name]:invalid").count() == 1


@pytest.mark.parametrize("width", [PHONE_WIDTH, 1100])
def test_a_device_is_added_and_then_changed_in_its_details(
    browser: Browser, home: Home, width: int, tmp_path: Path
) -> None:
    ada, _, api = home
    with opened(browser, api, width=width) as page:
        dialog = page.locator("dialog")

        def fits(name: str) -> None:
            page.screenshot(path=tmp_path / f"{name}.png")
            assert page.locator("html, dialog").evaluate_all(
                "(all) => all.every((e) => e.scrollWidth <= e.clientWidth)"
            )

        def act(button: str, state: str) -> None:
            row(page, "Jürgens-Handy").get_by_text(state).click()
            page.locator("#detail").get_by_text(state, exact=True).wait_for()
            fits("page")
            press(page, button)

        page.get_by_role("button", name="Add a phone").click()
        dialog.get_by_text("knows only a private address").wait_for()
        fits("form")
        page.get_by_label("Device name").fill("Jürgens-Handy")
        page.get_by_label("Endpoint").fill("203.0.113.7:443")
        press(page, "Add")
        dialog.get_by_text("Jürgens-Handy was added").wait_for()
        for _ in range(3):
            page.keyboard.press("Escape")
        assert dialog.is_visible()
        fits("file")
        press(page, "Close")
        act("Disable…", "never connected")
        press(page, "Disable")
        act("Enable…", "disabled")
        press(page, "Enable")
        act("Renew…", "never connected")
        dialog.get_by_text("Subnets, DNS").click()
        page.get_by_label("MTU").fill("1300")
        press(page, "Renew")
        lines = page.get_by_role("textbox", name="Configuration", exact=True).input_value().splitlines()
        assert {"MTU = 1300", "Endpoint = 203.0.113.7:443"} <= set(lines)
        press(page, "Close")
        address = ada.ask("list-devices", mesh="home")["devices"][0]["address"]
        page.locator("#detail").get_by_text(address).first.wait_for()
        act("Remove…", "never connected")
        press(page, "Remove")
        wait_for("it is removed", lambda: not ada.ask("list-devices", mesh="home")["devices"], 10)
