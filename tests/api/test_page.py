"""The web page in a real browser: it shows meshes of any size, and its actions change a real mesh."""

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain, combinations
from math import dist, isfinite
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from smeg.errors import LocalError, Problem
from smeg.util.dns_labels import label, readable
from tests.api.api_service import Service, api_service
from tests.api.canned_meshes import alone, many, node_id, twenty
from tests.api.pages import choose, open_rules, open_tab, opened, press, row, rules_text, until, wait_for_message
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.loopback import Daemon, daemon_factory, form_mesh
from tests.helpers.nodes import wait_for
from tests.helpers.qr_codes import scanned

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytestmark = pytest.mark.slow

WRONG_RULES = "allow:\n  - {from: ada, to: all}\n  - {from: all, to: tag:server, prts: http}\n"
RIGHT_RULES = WRONG_RULES.replace("prts", "ports")
FILES = Path(__file__).parents[2] / "smeg" / "api" / "page"
MESHES = st.lists(st.lists(st.tuples(st.integers(0, 30), st.booleans()), min_size=1, max_size=90), max_size=4)
"""The nodes of each mesh, as a number and a flag. The number is 0 for a peer. For a client it is the position of its
peer, counted from 1. With the flag, the node is a bridge: the same node is in every mesh that has a bridge at this
position."""


@pytest.fixture(scope="module")
def daemon(tmp_path_factory: pytest.TempPathFactory) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path_factory.mktemp("daemon") / "run" / "control.sock") as made:
        yield made


@pytest.fixture(scope="module")
def api(daemon: CannedDaemon) -> Iterator[Service]:
    with api_service(daemon.path) as service:
        yield service


@pytest.fixture(scope="module")
def bare(browser: Browser, api: Service) -> Iterator[Page]:
    """The page without a token, for tests of its JavaScript modules."""
    page = browser.new_page()
    page.goto(api.url)
    yield page
    page.close()


def test_without_the_token_it_asks_for_it_and_accepts_only_the_right_one(
    browser: Browser, daemon: CannedDaemon, api: Service
) -> None:
    alone().serve(daemon)
    daemon.asked.clear()
    with browser.new_page() as page:
        page.goto(api.url)
        page.get_by_label("Token").fill("x" * 43)
        press(page, "Sign in")
        page.get_by_role("alert").wait_for()
        assert not daemon.asked
        page.get_by_label("Token").fill(api.token)
        press(page, "Sign in")
        page.wait_for_selector("#live.good")
        assert api.token not in page.url


def test_twenty_nodes_are_shown_with_their_states_and_events(
    browser: Browser, daemon: CannedDaemon, api: Service
) -> None:
    made = twenty()
    made.serve(daemon)
    daemon.answers["history"] = {"entries": [], "missing": 0}
    with opened(browser, api, animated=True) as page:
        assert page.locator("#meshes button").all_inner_texts() == ["All20", "europe14", "asia9"]
        chips = page.locator("#chips button").all_inner_texts()
        words = [" ".join(chip.split()) for chip in chips]
        assert words == ["online 17", "daemon down 1", "offline 1", "quarantined 1"]
        page.locator("#search").fill("laptop-ada")
        choose(page, "laptop-ada")
        page.get_by_role("heading", name="laptop-ada").wait_for()
        page.get_by_role("button", name="Trace path").click()
        page.locator("#path").get_by_text("paris-1 → porto-1 → laptop-ada").wait_for()
        page.locator("#search").fill("phone-ada")
        choose(page, "phone-ada", "Shift")
        page.locator("#path").get_by_text("the path was not checked").wait_for()
        open_tab(page, "History")
        page.locator("#events").get_by_role("button", name="cairo-1").click()
        page.locator("#detail").get_by_role("heading", name="Events").wait_for()
        open_tab(page, "Map")
        # The signs of the states differ in shape, not only in colour.
        signs = page.evaluate(
            "() => [...document.querySelectorAll('#legend svg')].map((sign) =>"
            " sign.classList[1] === 'online' ? sign.innerHTML : sign.querySelector('.mark').getAttribute('d'))"
        )
        assert len(set(signs)) == len(signs) == 7

        open_tab(page, "History")
        made.members["europe"][2]["state"] = "pruned"
        made.happened("pruned", "europe", "turin-1")
        page.locator("#events li").first.get_by_text("turin-1").wait_for()
        open_tab(page, "Machines")
        page.locator("#chips").get_by_text("offline 2").wait_for()


def test_a_click_counts_although_a_refresh_arrives_while_the_button_is_down(
    browser: Browser, daemon: CannedDaemon, api: Service
) -> None:
    made = twenty()
    made.serve(daemon)
    with opened(browser, api) as page:
        page.locator("#search").fill("laptop-ada")
        page.locator("#shown").get_by_text("1 of").wait_for()
        until(page, "document.querySelectorAll('.rows .row').length === 1")
        name, trace = row(page, "laptop-ada").locator(".cell.name"), page.get_by_role("button", name="Trace path")
        for target, result in ((name, trace), (trace, page.locator("#path").get_by_text("→ laptop-ada"))):
            target.hover()
            page.mouse.down()
            for _ in range(2):  # When the second refresh begins, the first has had its time.
                with page.expect_request_finished(lambda request: request.url.endswith("/routes")):
                    made.happened("pruned", "europe", "turin-1")
            page.mouse.up()
            result.wait_for()


@pytest.mark.long
def test_three_thousand_are_sorted_filtered_and_scrolled_with_few_rows_in_the_page(
    browser: Browser, daemon: CannedDaemon, api: Service
) -> None:
    many(3000).serve(daemon)
    with opened(browser, api, width=1600) as page:
        page.locator("#shown").get_by_text("3,000 members", exact=True).wait_for()
        assert page.locator("#table").get_attribute("aria-rowcount") == "3001"
        assert page.locator(".rows .row").count() < 40
        page.locator("#search").fill("role:client state:pruned")
        until(page, "document.querySelector('#shown').textContent.includes('of 3,000 shown')")
        # The rows are updated in the next frame.
        states = "[...document.querySelectorAll('.rows .cell.state')].map(cell => cell.innerText)"
        until(page, f"new Set({states}).size === 1 && {states}[0] === 'offline'")
        page.locator("#search").fill("")
        page.get_by_role("button", name="Received").click()
        page.locator("#table").press("End")
        until(page, "document.querySelector('.rows .row:last-child').ariaRowIndex === '3001'")
        assert page.locator(".rows .row").count() < 40
        assert page.locator(".rows .row:last-child .received").inner_text() == "0 B"


@settings(max_examples=10, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(meshes=MESHES, ghosts=st.lists(st.integers(0, 3), max_size=4))
def test_every_node_has_its_own_position(browser: Browser, bare: Page, meshes: list[Any], ghosts: list[int]) -> None:
    flags = Counter(index for nodes in meshes for index, (_, bridge) in enumerate(nodes) if bridge)
    meshes = [
        [(client, bridge and flags[index] > 1) for index, (client, bridge) in enumerate(nodes)] for nodes in meshes
    ]
    members = [
        [
            {"id": f"{'b' if bridge else at}-{index}", "client": client > 0 and not bridge, "bridge": bridge,
             "relay": f"{'b' if client <= len(nodes) and nodes[client - 1][1] else at}-{client - 1}"}
            for index, (client, bridge) in enumerate(nodes)
        ]
        for at, nodes in enumerate(meshes)
    ]  # fmt: skip
    drawn = [{"id": f"m{at}", "name": f"m{at}", "members": rows} for at, rows in enumerate(members)]
    beyond = [{"name": f"g{at}", "from": f"m{mesh}", "bridges": []} for at, mesh in enumerate(ghosts)]
    found = bare.evaluate(
        """async ([meshes, ghosts]) => {
          const { layout } = await import("/layout.js");
          const { positions, hubs } = layout(meshes, ghosts.map((one) => ({ ...one, bridges: new Set() })));
          return [[...positions], hubs.map((hub) => [hub.x, hub.y, hub.radius])];
        }""",
        [drawn, beyond],
    )
    positions = {name: (spot["x"], spot["y"]) for name, spot in found[0]}
    assert set(positions) == {member["id"] for rows in members for member in rows}
    assert all(map(isfinite, chain(*positions.values(), *found[1])))
    for (_, one), (_, other) in combinations(positions.items(), 2):
        assert dist(one, other) > 4
    for one, other in combinations(found[1][: len(drawn)], 2):
        assert dist(one[:2], other[:2]) > one[2] + other[2]


def test_an_error_after_an_eviction_is_shown(browser: Browser, bare: Page) -> None:
    shown = bare.evaluate(
        """async () => {
          const { evict } = await import("/members.js");
          const client = {
            request: async () => ({ tunnels: ["key"] }),
            get: async (path) => (path.includes("losses") ? { losses: [] } : Promise.reject(new Error("no daemon"))),
          };
          const node = { id: "n", name: "lyon", first: { node: "n" }, rows: new Map() };
          const messages = [];
          evict(client, { meshesOf: () => [{ id: "m" }] }, node, (message) => messages.push(message));
          document.querySelector("dialog [name=name]").value = "lyon";
          document.querySelector("dialog [type=submit]").click();
          await new Promise((done) => setTimeout(done));
          return messages;
        }"""
    )
    assert shown == ["lyon was evicted", "no daemon"]


@pytest.mark.long
def test_a_share_that_displaces_another_asks_first(browser: Browser, daemon: CannedDaemon, api: Service) -> None:
    alone().serve(daemon)
    office = "192.168.1.0/24"
    shares = [
        {"network": network, "node": node_id(name), "name": name, "mesh": "paris", "site": name, "translated": True}
        for name, network in (("rome", "192.168.0.0/16"), ("paris-1", office))
    ]
    meshes = [{"name": "paris", "id": node_id("paris"), "may_share": True, "exported": True}]
    daemon.answers |= {"shares": {"shares": shares, "meshes": meshes}, "share": {}}
    daemon.answers |= {"exits": {"exits": [], "meshes": []}, "proxy-socket": {"path": ""}}
    with opened(browser, api) as page:
        open_tab(page, "Routes")
        page.get_by_role("textbox", name="Subnet", exact=True).fill(office)
        press(page, "Share from paris-1")
        page.locator("dialog").get_by_text(f"This takes {office} out of 192.168.0.0/16 of rome").wait_for()
        press(page, "Cancel")
        assert "share" not in [each.name for each in daemon.asked]


@pytest.mark.long
def test_a_marked_router_is_a_last_resort_in_its_row(browser: Browser, daemon: CannedDaemon, api: Service) -> None:
    alone().serve(daemon)
    marked = {"network": "fd07::/64", "name": "rome", "state": "alive", "impairment": "it has got no answer"}
    daemon.answers |= {"shares": {"shares": [marked], "meshes": []}, "exits": {"exits": [], "meshes": []}}
    with opened(browser, api) as page:
        open_tab(page, "Routes")
        page.get_by_role("row").filter(has_text="rome").get_by_text("last resort").wait_for()


@pytest.mark.long
def test_a_service_shows_its_providers_and_why_one_fails(browser: Browser, daemon: CannedDaemon, api: Service) -> None:
    alone().serve(daemon)
    providers = [
        {"name": "web1", "state": "failing", "reason": "its check of port 80 failed", "used": False},
        {"name": "web2", "state": "healthy", "reason": "", "used": True},
    ]
    wiki = {"name": "wiki", "mesh": "paris", "address": "10.7.191.4", "ports": ["80/tcp"], "providers": providers}
    daemon.answers["shares"] = {"shares": [], "meshes": [], "service_addresses": [wiki]}
    daemon.answers["exits"] = {"exits": [], "meshes": []}
    with opened(browser, api) as page:
        open_tab(page, "Routes")
        page.get_by_role("row").filter(has_text="web2").get_by_text("in use").wait_for()
        page.get_by_text("web1 does not serve wiki: its check of port 80 failed").wait_for()


@pytest.mark.long
def test_a_button_in_a_table_shows_why_its_request_failed(browser: Browser, daemon: CannedDaemon, api: Service) -> None:
    alone().as_admin().serve(daemon)
    daemon.answers["admin-list"] = {"admins": [], "root": False}
    daemon.answers["shares"] = {"shares": [], "meshes": []}
    daemon.answers["list-tokens"] = {"tokens": [{"id": "abcd", "state": "valid"}]}
    daemon.answers["cancel-token"] = Problem("not-an-admin", "this node is not an admin")
    with opened(browser, api, refused=[409]) as page:
        open_tab(page, "Settings")
        press(page, "Cancel token")
        page.get_by_role("alert").get_by_text("this node is not an admin").wait_for()


@pytest.mark.long
def test_a_keyboard_is_enough(browser: Browser, daemon: CannedDaemon, api: Service) -> None:
    twenty().serve(daemon)
    with opened(browser, api) as page:
        page.keyboard.press("l")
        page.keyboard.press("ArrowDown")
        page.keyboard.press("ArrowDown")
        page.locator("#detail").get_by_role("heading", name="bridge-a").wait_for()
        # A bridge has a line for each mesh.
        page.keyboard.press("ArrowDown")
        page.locator("#detail").get_by_role("heading", name="bridge-b").wait_for()
        page.keyboard.press("Space")
        page.get_by_text("1 selected").wait_for()
        page.keyboard.press("g")
        page.keyboard.press("ArrowDown")
        until(page, "!document.querySelector('#detail h2').textContent.startsWith('bridge-b')")
        page.keyboard.press("Escape")
        page.locator("#detail .mesh").first.wait_for()
        page.keyboard.press("1")
        page.locator("#table").wait_for()
        page.keyboard.press("/")
        page.keyboard.type("tokyo-1")
        until(page, "document.querySelectorAll('.rows .row').length === 1")
        page.keyboard.press("Escape")
        page.keyboard.press("?")
        page.locator("dialog").get_by_role("heading", name="Keyboard shortcuts").wait_for()
        page.keyboard.press("Escape")
        page.keyboard.press("t")
        assert page.evaluate("document.documentElement.dataset.theme") == "dark"


def test_the_page_loads_nothing_from_elsewhere_and_has_no_code_or_style_of_its_own_in_it() -> None:
    files = {path.name: path.read_text() for path in FILES.iterdir()}
    for name in files:
        found = set(re.findall(r"(?:https?:)?//[\w.-]+\.\w+", files[name])) - {"http://www.w3.org"}
        assert not found, (name, found)
        # Below a path of a reverse proxy, an absolute path leads elsewhere.
        assert not re.search(r"""(src|href)="/|fetch\(["`]/|["`]/api""", files[name])
        assert not re.search(r"(inner|outer|Adjacent)HTML|document\.write|\beval\b|\bFunction\(", files[name])
    markup = files["index.html"]
    assert not re.search(r"\son\w+=|\sstyle=|<style|<script(?![^>]*\ssrc=)", markup)
    linked = set(re.findall(r'(?:src|href)="([^"#]+)"', markup))
    assert linked <= set(files)
    imported = {found for name in files for found in re.findall(r'from "\./([^"]+)"', files[name])}
    assert imported <= set(files)


@pytest.fixture(scope="module")
def real_daemons(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Daemon, Daemon, Service]]:
    folder = tmp_path_factory.mktemp("real")
    with daemon_factory() as make:
        ada, cy = make(folder / "ada"), make(folder / "cy")
        ada.start()
        cy.start()
        with api_service(ada.socket) as api:
            yield ada, cy, api


@pytest.fixture
def real(real_daemons: tuple[Daemon, Daemon, Service]) -> Iterator[tuple[Daemon, Daemon, Service]]:
    """Two real daemons without a mesh, ada and cy, and the API of ada."""
    yield real_daemons
    for each in real_daemons[:2]:
        for mesh in each.meshes():
            # An eviction may end the mesh at this moment.
            with suppress(LocalError):
                each.ask("leave-mesh", mesh=mesh)
        wait_for(f"{each.name} is in no mesh", lambda each=each: not each.meshes(), 20)


@pytest.mark.long
def test_its_actions_change_a_real_mesh(browser: Browser, real: tuple[Daemon, Daemon, Service], tmp_path: Path) -> None:
    ada, cy, api = real
    with opened(browser, api) as page:
        page.get_by_role("button", name="Create a mesh").click()
        page.get_by_label("Name").fill("paris")
        page.get_by_role("button", name="Create", exact=True).click()
        page.get_by_role("button", name="Invite a machine").click()
        page.get_by_text("Several machines").click()
        page.locator("select[name=uses]").select_option("1")
        page.get_by_role("button", name="Invite", exact=True).click()
        token = page.get_by_role("textbox", name="Token").input_value()
        press(page, "Close")
        cy.ask("join-mesh", token=token)
        choose(page, "cy")
        open_tab(page, "History")
        page.locator("#events").get_by_text("cy joined paris").wait_for()
        page.get_by_text("ada added cy").wait_for()
        open_tab(page, "Machines")

        page.get_by_role("button", name="Add a phone").click()
        page.get_by_label("Device name").fill("phone")
        page.get_by_role("button", name="Add", exact=True).click()
        assert "PrivateKey" in page.get_by_role("textbox", name="Configuration", exact=True).input_value()
        page.locator("img.qr").wait_for()
        assert page.evaluate("document.querySelector('img.qr').naturalWidth") > 100
        press(page, "Close")
        choose(page, "phone")
        press(page, "Remove…")
        page.get_by_role("button", name="Remove", exact=True).click()
        wait_for("the phone is removed", lambda: not ada.ask("members", mesh="paris")["statics"], 10)

        cy.does("export", "paris", "--static", "tablet", "--output", str(tmp_path / "tablet.conf"))
        choose(page, "tablet")
        press(page, "Evict…")
        page.locator("dialog").get_by_role("button", name="Evict", exact=True).click()
        wait_for("it is evicted", lambda: not cy.ask("members", mesh="paris")["statics"], 10)

        choose(page, "ada")
        page.get_by_role("button", name="Alias, description").click()
        page.get_by_role("textbox", name="Alias").fill("door")
        page.get_by_role("textbox", name="Description").fill("the hall")
        page.get_by_role("button", name="Save").click()
        page.locator("#detail").get_by_text("the hall").wait_for()
        # The dialog does not undo what has changed while it was open.
        page.get_by_role("button", name="Alias, description").click()
        page.get_by_role("textbox", name="Description").fill("<b>the office</b>")
        ada.ask("put-alias", mesh="paris", alias="gate")
        page.get_by_role("button", name="Save").click()
        page.locator("#detail").get_by_text("<b>the office</b>").wait_for()
        wait_for("cy knows", lambda: cy.members("paris")["ada"]["alias"] == "gate", 10)

        open_tab(page, "Routes")
        page.get_by_role("textbox", name="Subnet", exact=True).fill("192.168.1.7/24")
        press(page, "Share from ada")
        page.get_by_text("Members can now reach 192.168.1.0/24").wait_for()
        shared = lambda: [each["network"] for each in cy.ask("shares")["shares"]]  # noqa: E731
        wait_for("cy knows", lambda: shared() == ["192.168.1.0/24"], 10)
        press(page, "Stop sharing…")
        page.locator("dialog").get_by_role("button", name="Stop sharing").click()
        wait_for("cy knows that, too", lambda: shared() == [], 10)

        given = lambda: [each["name"] for each in cy.ask("list-names", mesh="paris")["names"]]  # noqa: E731
        open_tab(page, "DNS")
        page.get_by_placeholder("wiki").fill("*.lab.example.org")
        page.locator("[name=target]").select_option(label="cy")
        page.get_by_role("button", name="Add", exact=True).click()
        wait_for("cy has the name", lambda: given() == ["*.lab.example.org"], 10)
        page.locator("#panel").get_by_text("name accept paris lab.example.org").wait_for()
        press(page, "Remove…")
        press(page, "Remove")
        wait_for("the name is gone", lambda: given() == [], 10)

        assert page.locator("[name=second], [name=site]").count() == 0
        page.locator("[name=type]").select_option("split")
        page.get_by_label("Domain").last.fill("office.lan")
        page.locator("[name=target]").fill("cy:5353")
        page.get_by_label("Second server").fill("ada")
        page.get_by_role("button", name="Add", exact=True).click()
        wait_for("cy has the domain", lambda: given() == ["office.lan"], 10)
        assert cy.ask("list-names", mesh="paris")["names"][0]["servers"] == ["cy:5353", "ada"]

        open_tab(page, "Settings")
        page.get_by_role("button", name="Leave a mesh").click()
        page.locator("dialog").get_by_role("button", name="Leave", exact=True).click()
        page.get_by_role("alert").get_by_text("ada is the only admin of paris").wait_for()
        assert "paris" in ada.meshes()
        press(page, "Cancel")

        open_tab(page, "Machines")
        choose(page, "cy")
        page.get_by_role("button", name="Make admin…").click()
        page.get_by_role("button", name="Make admin", exact=True).click()
        wait_for_message(page, "cy is an admin of paris")
        page.get_by_role("button", name="Evict…").click()
        page.get_by_label("Type cy").fill("bo")
        page.locator("dialog").get_by_role("button", name="Evict", exact=True).click()
        page.get_by_role("alert").wait_for()
        assert "cy" in ada.members("paris")
        page.get_by_label("Type cy").fill("cy")
        page.locator("dialog").get_by_role("button", name="Evict", exact=True).click()
        page.get_by_role("alert").get_by_text("office.lan points to cy").wait_for()
        press(page, "Evict")
        wait_for_message(page, "Every reachable member has removed its tunnel to cy")
        assert "cy" not in ada.members("paris")
        page.locator("#shown").get_by_text("1 member", exact=True).wait_for()


@pytest.mark.long
def test_the_preview_of_rules_begins_with_the_losses_and_counts_what_it_leaves_out(
    browser: Browser, real: tuple[Daemon, Daemon, Service]
) -> None:
    def allowing(first: int, count: int) -> str:
        rules = (f"{{from: '2001:db8:{at}::/48', to: all, ports: {at}}}" for at in range(first, first + count))
        return f"allow: [{', '.join(rules)}]"

    ada, _, api = real
    ada.ask("new-mesh", name="paris")
    ada.does("rules", "apply", "-", input=allowing(100, 42))
    with opened(browser, api) as page:
        open_rules(page)
        page.get_by_text("Version 1 by ada").wait_for()
        rules_text(page).fill(allowing(200, 45))
        press(page, "Check")
        page.get_by_text("Showing 40 of 42 losses.").wait_for()
        page.get_by_text("Showing 40 of 45 gains.").wait_for()
        listed = page.locator("li.lost, li.gained").all_inner_texts()
        assert [each.split()[2] for each in listed] == ["lose"] * 40 + ["gain"] * 40


@pytest.mark.long
def test_an_admin_tries_rules_before_all_members_enforce_them(
    browser: Browser, real: tuple[Daemon, Daemon, Service]
) -> None:
    ada, cy, api = real
    form_mesh("paris", ada, cy)
    ada.ask("admin-add", mesh="paris", node="cy")
    rules = lambda: ada.ask("rules", mesh="paris")["text"]  # noqa: E731
    with opened(browser, api, refused=[409]) as page:
        open_rules(page)
        page.get_by_text("No rules. All traffic between members is allowed").wait_for()
        assert "{from: all}" in rules_text(page).input_value()
        rules_text(page).fill(WRONG_RULES)
        press(page, "Apply")
        page.get_by_role("button", name="Line 3").click()
        assert page.evaluate("getSelection().toString()") == WRONG_RULES.splitlines()[2]

        # It asks before a machine loses access.
        rules_text(page).fill(RIGHT_RULES)
        press(page, "Apply")
        page.get_by_role("dialog").get_by_text("will lose everything on ada").wait_for()
        assert rules() is None
        page.get_by_role("dialog").get_by_label("Roll back after").check()
        press(page, "Apply")
        page.get_by_text("Version 1 is on trial").wait_for()
        press(page, "Keep")
        page.get_by_text("Version 2 by ada").wait_for()
        assert rules() == rules_text(page).input_value() == f"{RIGHT_RULES}# version: 2\n"
        page.get_by_text("2 enforcing").wait_for()

        # Somebody changes the rules while somebody else writes other ones.
        mine = f"{rules()}  - {{from: cy, to: ada, ports: ssh}}\n"
        rules_text(page).fill(mine)
        wait_for("cy has them", lambda: cy.ask("rules", mesh="paris")["version"] == 2, 20)
        cy.does("rules", "apply", "-", "--replace", input="allow: [{from: cy}]\n")
        page.get_by_text("Version 3 by cy").wait_for()
        page.get_by_text("Your changes are not applied yet").wait_for()
        page.reload()
        assert rules_text(page).input_value() == mine
        press(page, "Check")
        page.get_by_text("What would change").wait_for()
        press(page, "Apply")
        page.get_by_role("dialog").wait_for()
        press(page, "Apply")
        page.get_by_role("alert").get_by_text("another admin has changed the rules").wait_for()
        press(page, "Replace")
        page.get_by_text("Version 4 by ada").wait_for()

        # The same holds for a change on the page's own admin.
        rules_text(page).fill(f"{rules()}# mine\n")
        ada.does("rules", "apply", "-", input=f"{rules()}# theirs\n")
        page.get_by_text("Version 5 by ada").wait_for()
        press(page, "Check")
        page.get_by_text("Nobody gains or loses access").wait_for()
        press(page, "Apply")
        page.get_by_role("alert").get_by_text("the rules have changed since").wait_for()
        press(page, "Replace")
        page.get_by_text("Version 6 by ada").wait_for()

        press(page, "Remove all rules")
        page.get_by_role("dialog").wait_for()
        assert rules() is not None
        # A poll sees the removal before its answer arrives.
        held = []
        page.route(
            "**/rules", lambda route: held.append(route) if route.request.method == "DELETE" else route.fallback()
        )
        with page.expect_request(lambda request: request.method == "DELETE"):
            press(page, "Remove all rules")
        page.get_by_role("dialog").wait_for()  # Playwright calls the handler only during one of its own calls.
        answer = held[0].fetch()
        page.get_by_text("No rules. All traffic between members is allowed").wait_for()
        held[0].fulfill(response=answer)
        page.get_by_role("dialog").wait_for(state="hidden")
        assert rules() is None
        assert "from: cy, to: ada" in rules_text(page).input_value(), "they can be applied again"
        assert "# version: 7" in rules_text(page).input_value()

        open_tab(page, "Machines")
        choose(page, "cy")
        page.get_by_role("button", name="Tags and permissions…").click()
        page.get_by_role("textbox", name="Tags").fill("server, Office")
        press(page, "Save")
        page.get_by_text("cy has the tags server, office").wait_for()
        wait_for("cy has them", lambda: ada.members("paris")["cy"].get("tags") == ["office", "server"], 20)
        page.locator("#detail").get_by_text("office, server").wait_for()
        page.get_by_role("button", name="Tags and permissions…").click()
        page.get_by_role("textbox", name="Tags").fill("server")
        press(page, "Save")
        wait_for("cy has one", lambda: ada.members("paris")["cy"].get("tags") == ["server"], 20)


@pytest.mark.long
def test_rights_are_shown_and_taking_back_never_gives(browser: Browser, real: tuple[Daemon, Daemon, Service]) -> None:
    ada, cy, api = real
    form_mesh("paris", ada, cy)
    ada.does("grant", "cy", "--tag", "Büro", "--tag", "server", "--exit", "--prefix", "192.168.1.0/24")
    wait_for("cy may be an exit", lambda: ada.members("paris")["cy"]["rights"]["exit"], 20)
    with opened(browser, api) as page:
        page.locator("#search").fill("tag:BÜRO")
        choose(page, "cy")
        page.get_by_role("button", name="Tags and permissions…").click()
        page.get_by_text(re.compile(r"server, büro\. It may be .*192\.168\.1\.0/24, and may be an exit")).wait_for()
        page.get_by_role("textbox", name="Tags").fill("server BÜRO web")
        press(page, "Save")
        wait_for_message(page, "cy has the tags server, büro, web")
        page.locator("#detail").get_by_text("server, web, büro").wait_for()

        page.get_by_role("button", name="Tags and permissions…").click()
        page.get_by_role("textbox", name="Tags").fill("admin büro")
        page.get_by_label("Action").select_option("revocations")
        press(page, "Save")
        wait_for_message(page, "cy has the tags server, web")
        page.locator("#search").fill("")
        page.locator("#detail").get_by_text("server, web", exact=True).wait_for()

        page.get_by_role("button", name="Tags and permissions…").click()
        page.get_by_label("Action").select_option("revocations")
        page.get_by_label("be an exit node").check()
        press(page, "Save")
        wait_for("cy is no exit", lambda: not ada.members("paris")["cy"]["rights"]["exit"], 20)
        assert ada.members("paris")["cy"]["tags"] == ["server", "web"]


@pytest.mark.long
def test_names_in_other_scripts_are_read_as_the_command_line_shows_them(bare: Page) -> None:
    names = [
        *map(label, ("büro", "straße-7", "москва", "東京タワー", "ελλάδα", "p\u0430ypal")),
        "xn--a-",
        "xn--99999999",
    ]
    shown = bare.evaluate("async (names) => names.map((await import('./names.js')).readable)", names)
    assert shown == list(map(readable, names))


@pytest.mark.long
def test_an_exit_is_used_with_local_names_and_paused(browser: Browser, real: tuple[Daemon, Daemon, Service]) -> None:
    ada, cy, api = real
    form_mesh("paris", ada, cy)
    ada.does("grant", "cy", "--exit")
    wait_for("cy may be an exit", lambda: cy.members("paris")["cy"]["rights"]["exit"], 20)
    cy.does("exit", "offer")
    wait_for("ada knows the exit", lambda: ada.ask("exits")["exits"], 20)

    with opened(browser, api) as page:
        open_tab(page, "Routes")
        page.get_by_label("local network's DNS server").check()
        press(page, "Use on ada")
        wait_for_message(page, "The internet traffic of ada goes through cy")
        assert ada.ask("exits")["local_names"]
        page.get_by_text("ada; others unknown").wait_for()
        page.reload()
        assert page.get_by_label("local network's DNS server").is_checked()
        press(page, "Pause for 5 minutes")
        wait_for_message(page, "ada bypasses the exit node for 5 minutes")
        page.get_by_text("The exit node is paused until").wait_for()
        page.locator("#notes .note", has_text="Open Routes").wait_for(state="attached")
        press(page, "Use on ada")
        wait_for("the pause is over", lambda: not ada.ask("exits")["paused_until"], 20)
        assert ada.ask("exits")["local_names"]
        ada.does("exit", "use", "--except", "203.0.113.0/24")
        page.reload()
        page.get_by_text("203.0.113.0/24").wait_for()
        page.get_by_label("local network's DNS server").check()
        wait_for_message(page, "Queries to the local network's DNS server are allowed")
        assert page.get_by_role("button", name="Use on").count() == 0
        assert ada.ask("exits")["local_names"]
        assert ada.ask("exits")["exceptions"] == ["203.0.113.0/24"]
        press(page, "Stop using it")
        wait_for("it uses none", lambda: not ada.ask("exits")["uses"], 20)


@pytest.mark.long
def test_the_codes_and_downloads_of_a_device_are_its_files(
    browser: Browser, real: tuple[Daemon, Daemon, Service], tmp_path: Path
) -> None:
    ada, cy, api = real
    form_mesh("paris", ada, cy)
    with opened(browser, api) as page:
        row(page, "cy").wait_for()
        page.get_by_role("button", name="Add a phone").click()
        page.get_by_label("Device name").fill("phone")
        page.get_by_label("Spare peer").select_option(label="cy")
        press(page, "Add")
        for name, peer, other in (("phone.conf", "ada", "spare"), ("phone-spare.conf", "cy", "main")):
            with page.expect_download() as download:
                press(page, f"Download {name}")
            file = Path(download.value.path()).read_text()
            assert (download.value.suggested_filename, file.splitlines()[0]) == (name, f"# phone via {peer}")
            page.locator("img.qr").scroll_into_view_if_needed()
            page.screenshot(path=tmp_path / "page.png")
            assert scanned(tmp_path / "page.png") == file
            press(page, f"Show the {other} tunnel")
        press(page, "Close")
        choose(page, "phone")
        page.locator("#detail").get_by_text("Spare peer").wait_for()
