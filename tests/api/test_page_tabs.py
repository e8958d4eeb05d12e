"""The web page shows the list of machines first, gives each tab an address, and acts on several machines at once."""

import shlex
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest

from smeg.errors import Problem
from tests.api.api_service import Service, api_service
from tests.api.canned_meshes import WEBHOOK, Meshes, many, node_id
from tests.api.pages import choose, open_tab, opened, press, row, until, wait_for_message
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import wait_for, wait_for_value

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytestmark = pytest.mark.slow

Canned = tuple[CannedDaemon, Service]
Home = tuple[Daemon, Daemon, Service]
WHOLE_ROWS = """() => {
  const top = document.querySelector("#table").getBoundingClientRect().top;
  const boxes = [...document.querySelectorAll(".rows .row")].map((row) => row.getBoundingClientRect());
  return boxes.filter((box) => box.top >= top && box.bottom <= innerHeight).length;
}"""


@pytest.fixture(scope="module")
def canned(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Canned]:
    socket = tmp_path_factory.mktemp("daemon") / "run" / "control.sock"
    with canned_daemon(socket) as daemon, api_service(daemon.path) as api:
        yield daemon, api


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


def four() -> Meshes:
    made = Meshes()
    made.add("home", "gate", own=True)
    made.add("home", "nas", tags=["server"], dns_name="nas.home.smeg", leader=True)
    made.add("home", "old-1", "pruned", last_seen=int(time.time()) - 7500)
    made.add("home", "old-2", "pruned", last_seen=None, dead_since=int(time.time()) - 60)
    return made


def tick(page: Page, *names: str) -> None:
    for name in names:
        row(page, name).get_by_role("checkbox").click()


def test_many_rows_are_in_sight_despite_problems_and_notes(browser: Browser, canned: Canned) -> None:
    daemon, api = canned
    rows = [{"code": "some", "message": f"message {number}", "hint": "a long hint " * 9} for number in range(8)]
    many(300).serve(daemon, rows)
    status = daemon.answers["status"]
    daemon.answers["status"] = lambda said: {**status(said), "notes": rows}
    with opened(browser, api) as page:
        for width, height, least in ((1440, 800, 15), (360, 640, 5)):
            page.set_viewport_size({"width": width, "height": height})
            until(page, f"({WHOLE_ROWS})() >= {least}")
            assert page.evaluate("document.documentElement.scrollWidth") == width
            assert page.locator("#notes").bounding_box()["height"] < 35
        page.get_by_text("8 notes").click()
        page.locator(".note", has_text="message 0").wait_for()
        colour = "(banner) => getComputedStyle(banner).borderLeftColor"
        assert page.locator(".note").first.evaluate(colour) != page.locator(".problem").first.evaluate(colour)


def test_each_tab_has_an_address_and_the_list_comes_first(browser: Browser, canned: Canned) -> None:
    daemon, api = canned
    four().serve(daemon)
    daemon.answers["history"] = Problem("not-ready", "the <b>mesh</b> is starting")
    with opened(browser, api, refused=[409, 503]) as page:
        row(page, "nas").get_by_text("server").wait_for()
        states = ["online", "online", "offline, last seen 2 h ago", "offline"]
        assert page.locator(".rows .cell.state").all_inner_texts() == states
        addresses = [link.get_attribute("href") for link in page.locator("#tabs a").all()]
        assert " ".join(addresses) == "#/machines #/people #/map #/networks #/names #/rules #/history #/settings"
        open_tab(page, "Map")
        open_tab(page, "History")
        page.reload()
        page.get_by_role("alert").get_by_text("the <b>mesh</b> is starting").wait_for()
        assert (page.url, page.title()) == (f"{api.url}/#/history", "History · smegmesh")
        page.go_back()
        page.locator("#graph").wait_for()
        assert not page.locator("#table").is_visible()
        page.goto(f"{api.url}/#/nothing")
        row(page, "nas").wait_for()


@pytest.mark.long
def test_a_dns_name_is_copied_from_the_list_and_the_leader_is_only_in_the_details(
    browser: Browser, canned: Canned
) -> None:
    daemon, api = canned
    four().serve(daemon)
    with opened(browser, api) as page:
        row(page, "nas").get_by_role("button", name="Copy nas.home.smeg").click()
        wait_for_message(page, "Copied nas.home.smeg")
        page.locator("#search").press("Control+v")
        page.locator("#shown").get_by_text("1 of 4 shown").wait_for()
        assert "leader" not in row(page, "nas").inner_text()
        choose(page, "nas")
        page.locator("#detail").get_by_text("peer, leader").wait_for()


@pytest.mark.long
def test_the_history_has_sentences_with_names_and_no_keys(browser: Browser, canned: Canned) -> None:
    daemon, api = canned
    made = four()
    made.happened("pruned", "home", "old-1")
    made.happened("leader", "home", "nas")
    made.events[-1]["name"] = ""
    made.happened("joined", "home", text="7 more members")
    made.serve(daemon)
    changes = [
        ("device-evicted", "xn--bro-hoa", node_id("büro"), "<i>lost</i>"),
        ("tags-changed", "invitation for ada", "a" * 13, "ends 2031-01-02 12:00 UTC"),
        ("admitted", "nas", node_id("nas"), ""),
    ]
    entries = [
        {
            "at": 0,
            "what": what,
            "subject": name,
            "name": name,
            "detail": detail,
            "id": about,
            "by": "gate",
            "signer": node_id("gate"),
            "summary": detail,
        }
        for what, name, about, detail in reversed(changes)
    ]
    daemon.answers["history"] = {"entries": entries, "missing": 0}
    ends = datetime(2031, 1, 2, 12, tzinfo=UTC).astimezone()
    with opened(browser, api) as page:
        open_tab(page, "History")
        page.get_by_text("gate added nas").wait_for()
        assert page.locator("#panel .timeline :is(p, small)").all_inner_texts() == [
            "gate evicted the device büro: <i>lost</i>",
            f"gate set the tags of invitation for ada: ends {ends:%-d %b %Y, %H:%M}",
            *("gate added nas", "7 more members", "nas became the leader", "old-1 went offline"),
        ]


def test_each_failure_in_a_selection_is_reported_and_stays_selected(browser: Browser, canned: Canned) -> None:
    daemon, api = canned
    four().as_admin().serve(daemon)
    refusal = Problem("forget-admin", "<i>old-1</i> is an admin")
    forgotten = {"changed": True, "forgotten": [], "admins": [], "older": []}
    daemon.answers["forget"] = lambda said: refusal if said["node"] == node_id("old-1") else forgotten
    # An admin's page asks the members for their problems, and canned members do not answer.
    with opened(browser, api, refused=[404, 409]) as page:
        tick(page, "nas", "old-1", "old-2")
        press(page, "Forget…")
        page.get_by_text("nas, old-1, old-2").wait_for()
        press(page, "Forget")
        page.get_by_role("heading", name="Forgot 1 of 3 machines").wait_for()
        failures = page.locator(".failures li").all_inner_texts()
        assert failures == ["nas: It is online", "old-1: <i>old-1</i> is an admin"]
        asked = [command.arguments for command in daemon.asked if command.name == "forget"]
        assert [each["node"] for each in asked if not each.get("dry_run")] == [node_id("old-1"), node_id("old-2")]
        press(page, "Close")
        page.get_by_text("2 selected").wait_for()
        press(page, "Clear")

        page.locator("#search").fill("state:offline")
        page.get_by_label("Select all machines that are shown").check()
        press(page, "Tag…")
        page.get_by_text("old-1, old-2", exact=True).wait_for()


@pytest.mark.long
def test_another_machine_gets_the_right_and_the_command_works_there(browser: Browser, home: Home) -> None:
    ada, cy, api = home

    def type_on_cy(page: Page, card: str) -> None:
        region = page.get_by_role("region", name=card, exact=True)
        region.get_by_role("button", name="ada").wait_for()
        region.get_by_role("combobox").select_option(label="cy")
        region.get_by_role("button", name="Allow, and show the command").click()
        page.get_by_role("heading", name="Run this on cy").wait_for()
        sudo, program, *words = shlex.split(page.get_by_role("textbox", name="Command").input_value())
        assert (sudo, program) == ("sudo", "smeg-cli")
        wait_for("cy has its rights", lambda: rights(cy) == rights(ada) != before, 20)
        cy.does(*words)
        press(page, "Close")

    def rights(daemon: Daemon) -> object:
        return daemon.members("home")["cy"]["rights"]

    with opened(browser, api) as page:
        open_tab(page, "Routes")
        page.get_by_role("textbox", name="Subnet", exact=True).fill("192.168.1.0/24")
        before = rights(ada)
        type_on_cy(page, "Share a subnet")
        page.get_by_role("row").filter(has_text="192.168.1.0/24").filter(has_text="cy").wait_for()
        before = rights(ada)
        type_on_cy(page, "Add an exit node")
        page.get_by_role("button", name="Use on ada").wait_for()
        own = ada.members("home")["ada"]
        assert (own["shares"], own["exit"]) == ([], False)
    # A subnet router is not evicted together with others, which the next test does.
    cy.does("unshare", "192.168.1.0/24")
    wait_for_value("its subnets", lambda: ada.members("home")["cy"]["shares"], [], 20)


@pytest.mark.long
def test_machines_are_tagged_and_evicted_together_and_this_one_is_renamed(browser: Browser, home: Home) -> None:
    ada, _, api = home
    with opened(browser, api) as page:
        page.get_by_role("button", name="Add a phone").click()
        page.get_by_label("Device name").fill("phone")
        press(page, "Add")
        press(page, "Close")
        tick(page, "cy", "phone")
        press(page, "Tag…")
        page.get_by_role("textbox", name="Tags").fill("family")
        press(page, "Save")
        wait_for_message(page, "Changed the tags of 2 machines")
        for name in ("cy", "phone"):
            row(page, name).get_by_text("family").wait_for()

        tick(page, "ada", "cy", "phone")
        press(page, "Evict…")
        page.get_by_label("Type the number").fill("2")
        press(page, "Evict")
        page.get_by_role("alert").get_by_text("Type 3").wait_for()
        assert "cy" in ada.members("home")
        page.get_by_label("Type the number").fill("3")
        press(page, "Evict")
        page.get_by_role("heading", name="Evicted 2 of 3 machines").wait_for()
        page.get_by_text("ada: This machine serves the web UI").wait_for()
        press(page, "Close")
        page.locator("#shown").get_by_text("1 member", exact=True).wait_for()

        choose(page, "ada")
        press(page, "Rename…")
        page.get_by_label("New name").fill("berlin")
        press(page, "Rename")
        wait_for_value("it has the name", lambda: list(ada.members("home")), ["berlin"], 20)
        row(page, "berlin").wait_for()


def test_the_settings_show_the_state_of_the_alerts(browser: Browser, canned: Canned) -> None:
    daemon, api = canned
    four().serve(daemon)
    # This daemon has no answers for the other cards.
    with opened(browser, api, refused=(404,)) as page:
        card = page.get_by_role("region", name="Alerts")
        for answer, words in (
            ({"webhooks": []}, "Set up alerts…"),
            ({"webhooks": [{**WEBHOOK, "error": "HTTP status 503"}]}, "HTTP status 503"),
        ):
            daemon.answers["notify-list"] = answer
            open_tab(page, "Settings")
            card.get_by_text(words).wait_for()
            open_tab(page, "Machines")
