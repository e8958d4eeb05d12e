"""The web page in a real browser: it shows meshes of any size, and its actions change a real mesh."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import chain, combinations
from math import dist, isfinite
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.api.api_service import Service, api_service
from tests.api.canned_meshes import alone, many, twenty
from tests.canned_daemon import CannedDaemon, canned_daemon
from tests.loopback import daemon_factory
from tests.nodes import PATIENCE, wait_for

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Locator, Page

pytestmark = pytest.mark.slow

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


@contextmanager
def opened(browser: Browser, api: Service, animated: bool = False) -> Iterator[Page]:
    """Opens the page with the token, and waits until it is live. Errors in the page and requests to other sites fail
    the test. Animations are off by default, because they keep a processor busy."""
    context = browser.new_context(
        viewport={"width": 1440, "height": 900}, reduced_motion="no-preference" if animated else "reduce"
    )
    context.set_default_timeout(20_000 * PATIENCE)
    page = context.new_page()
    wrong: list[str] = []
    page.on("pageerror", lambda error: wrong.append(str(error)))
    page.on("console", lambda said: wrong.append(said.text) if said.type == "error" else None)
    page.on("request", lambda asked: None if asked.url.startswith((api.url, "data:")) else wrong.append(asked.url))
    page.goto(f"{api.url}/#token={api.token}")
    page.wait_for_selector("#live.good")
    yield page
    context.close()
    assert not wrong


def until(page: Page, condition: str) -> None:
    """Wait until the condition holds in the page. The browser driver's own wait does not work here, because it needs
    something that the page's Content-Security-Policy forbids."""
    wait_for(condition, lambda: bool(page.evaluate(condition)), 20)


def test_without_the_token_it_asks_for_it_and_takes_only_the_right_one(browser: Browser, tmp_path: Path) -> None:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon:
        alone().serve(daemon)
        with api_service(daemon.path) as api:
            page = browser.new_page()
            page.goto(api.url)
            page.get_by_label("Token").fill("x" * 43)
            page.get_by_role("button", name="Open").click()
            page.get_by_role("alert").wait_for()
            assert not daemon.asked
            page.get_by_label("Token").fill(api.token)
            page.get_by_role("button", name="Open").click()
            page.wait_for_selector("#live.good")
            assert api.token not in page.url
            page.close()


def test_twenty_nodes_are_shown_with_their_states_and_events(
    browser: Browser, daemon: CannedDaemon, api: Service
) -> None:
    made = twenty()
    made.serve(daemon)
    with opened(browser, api, animated=True) as page:
        assert page.get_by_role("tab").all_inner_texts() == ["All20", "europe14", "asia9"]
        chips = page.locator("#chips button").all_inner_texts()
        assert [" ".join(chip.split()) for chip in chips] == ["alive 20", "daemon-down 1", "pruned 1", "quarantined 1"]
        page.locator("#search").fill("laptop-ada")
        _row(page, "laptop-ada").click()
        page.get_by_role("heading", name="laptop-ada").wait_for()
        page.get_by_role("button", name="Path from here").click()
        page.locator("#path").get_by_text("paris-1 → porto-1 → laptop-ada").wait_for()
        page.locator("#search").fill("")
        page.locator("#search").fill("phone-ada")
        _row(page, "phone-ada").click(modifiers=["Shift"])
        page.locator("#path").get_by_text("laptop-ada → porto-1 → turin-1 → phone-ada").wait_for()
        page.locator("#events").get_by_role("button", name="cairo-1").click()
        page.locator("#detail").get_by_role("heading", name="Events").wait_for()
        # The signs of the states differ in shape, not only in colour.
        signs = page.evaluate(
            "() => [...document.querySelectorAll('#legend svg')].map((sign) =>"
            " sign.classList[1] === 'alive' ? sign.innerHTML : sign.querySelector('.mark').getAttribute('d'))"
        )
        assert len(set(signs)) == len(signs) == 7

        page.locator("#search").fill("")
        made.members["europe"][2]["state"] = "pruned"
        made.happened("pruned", "europe", "turin-1")
        page.locator("#events li").first.get_by_text("turin-1").wait_for()
        page.locator("#chips").get_by_text("pruned 2").wait_for()


def test_three_thousand_are_sorted_filtered_and_scrolled_with_few_rows_in_the_page(
    browser: Browser, daemon: CannedDaemon, api: Service
) -> None:
    many(3000).serve(daemon)
    with opened(browser, api) as page:
        page.locator("#shown").get_by_text("3,000 members", exact=True).wait_for()
        assert page.locator("#table").get_attribute("aria-rowcount") == "3001"
        assert page.locator(".rows .row").count() < 40
        page.locator("#search").fill("role:client state:pruned")
        until(page, "document.querySelector('#shown').textContent.includes('of 3,000 shown')")
        # The rows are updated in the next frame.
        states = "[...document.querySelectorAll('.rows .cell.state')].map(cell => cell.innerText)"
        until(page, f"new Set({states}).size === 1 && {states}[0] === 'pruned'")
        page.locator("#search").fill("")
        page.get_by_role("button", name="Received").click()
        page.locator("#table").press("End")
        until(page, "document.querySelector('.rows .row:last-child').ariaRowIndex === '3001'")
        assert page.locator(".rows .row").count() < 40
        assert page.locator(".rows .row:last-child .received").inner_text() == "0 B"


@settings(max_examples=10, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(meshes=MESHES, ghosts=st.lists(st.integers(0, 3), max_size=4))
def test_every_node_has_its_own_position(browser: Browser, bare: Page, meshes: list[Any], ghosts: list[int]) -> None:
    flags = Counter(place for nodes in meshes for place, (_, bridge) in enumerate(nodes) if bridge)
    meshes = [
        [(client, bridge and flags[place] > 1) for place, (client, bridge) in enumerate(nodes)] for nodes in meshes
    ]
    members = [
        [
            {"id": f"{'b' if bridge else at}-{place}", "client": client > 0 and not bridge, "bridge": bridge,
             "relay": f"{'b' if client <= len(nodes) and nodes[client - 1][1] else at}-{client - 1}"}
            for place, (client, bridge) in enumerate(nodes)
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
    places = {name: (spot["x"], spot["y"]) for name, spot in found[0]}
    assert set(places) == {row["id"] for rows in members for row in rows}
    assert all(map(isfinite, chain(*places.values(), *found[1])))
    for (_, one), (_, other) in combinations(places.items(), 2):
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
          const node = { id: "n", name: "lyon", rows: new Map([["m", {}]]) };
          const messages = [];
          evict(client, { meshes: [{ id: "m" }] }, node, (message) => messages.push(message));
          document.querySelector("dialog [name=name]").value = "lyon";
          document.querySelector("dialog [type=submit]").click();
          await new Promise((done) => setTimeout(done));
          return messages;
        }"""
    )
    assert shown == ["lyon was evicted", "no daemon"]


def test_a_keyboard_is_enough(browser: Browser, daemon: CannedDaemon, api: Service) -> None:
    twenty().serve(daemon)
    with opened(browser, api) as page:
        page.keyboard.press("l")
        page.keyboard.press("ArrowDown")
        page.keyboard.press("ArrowDown")
        page.locator("#detail").get_by_role("heading", name="bridge-a").wait_for()
        page.keyboard.press("g")
        page.keyboard.press("ArrowDown")
        until(page, "!document.querySelector('#detail h2').textContent.startsWith('bridge-a')")
        page.keyboard.press("Escape")
        page.locator("#detail .mesh").first.wait_for()
        page.keyboard.press("/")
        page.keyboard.type("tokyo-1")
        until(page, "document.querySelectorAll('.rows .row').length === 1")
        page.keyboard.press("Escape")
        page.keyboard.press("?")
        page.locator("dialog").get_by_role("heading", name="Keyboard shortcuts").wait_for()
        page.keyboard.press("Escape")
        page.keyboard.press("t")
        assert page.evaluate("document.documentElement.dataset.theme") == "dark"


def test_its_actions_change_a_real_mesh(browser: Browser, tmp_path: Path) -> None:
    with daemon_factory() as make:
        own, other = make(tmp_path / "own"), make(tmp_path / "other")
        own.start()
        other.start()
        with api_service(own.socket) as api, opened(browser, api) as page:
            page.get_by_role("button", name="Create a mesh").click()
            page.get_by_label("Name").fill("paris")
            page.get_by_role("button", name="Create", exact=True).click()
            page.get_by_role("button", name="Invite a machine").click()
            page.get_by_text("Several machines").click()
            page.locator("select[name=uses]").select_option("1")
            page.get_by_role("button", name="Invite", exact=True).click()
            token = page.get_by_role("textbox", name="Token").input_value()
            page.get_by_role("button", name="Close").click()
            other.ask("join-mesh", token=token)
            _row(page, "other").click()
            page.locator("#events").get_by_text("other").first.wait_for()

            page.get_by_role("button", name="More…").click()
            page.get_by_role("button", name="Add a phone").click()
            page.get_by_label("Device name").fill("phone")
            page.get_by_role("button", name="Add", exact=True).click()
            assert "PrivateKey" in page.get_by_label("Configuration").input_value()
            page.locator("img.qr").wait_for()
            assert page.evaluate("document.querySelector('img.qr').naturalWidth") > 100
            page.get_by_role("button", name="Close").click()
            page.keyboard.press("Escape")
            page.locator("#detail").get_by_role("button", name="remove").click()
            page.get_by_role("button", name="Remove", exact=True).click()
            wait_for("it is let in no more", lambda: "statics" not in own.ask("members", mesh="paris"), 10)

            other.does("export", "paris", "--static", "tablet", "--output", str(tmp_path / "tablet.conf"))
            page.locator("#detail").get_by_role("button", name="evict", exact=True).click()
            page.locator("dialog").get_by_role("button", name="Evict", exact=True).click()
            wait_for("it is evicted", lambda: "statics" not in other.ask("members", mesh="paris"), 10)

            _row(page, "own").click()
            page.get_by_role("button", name="Alias, description").click()
            page.get_by_label("Alias").fill("gate")
            page.get_by_label("Description").fill("<b>the office</b>")
            page.get_by_role("button", name="Save").click()
            page.locator("#detail").get_by_text("<b>the office</b>").wait_for()
            wait_for("the other knows", lambda: other.members("paris")["own"]["alias"] == "gate", 10)

            page.get_by_role("button", name="More…").click()
            page.get_by_role("button", name="Shared networks").click()
            page.get_by_label("Share a network of this host").fill("192.168.1.7/24")
            page.get_by_role("button", name="Share", exact=True).click()
            page.get_by_text("The members can reach 192.168.1.7/24").wait_for()
            shared = lambda: [row["network"] for row in other.ask("shares")["shares"]]  # noqa: E731
            wait_for("the other knows", lambda: shared() == ["192.168.1.0/24"], 10)
            page.get_by_role("button", name="More…").click()
            page.get_by_role("button", name="Shared networks").click()
            page.get_by_role("button", name="Stop sharing").click()
            wait_for("the other knows that, too", lambda: shared() == [], 10)

            page.get_by_role("button", name="More…").click()
            page.get_by_role("button", name="Leave a mesh").click()
            page.locator("dialog").get_by_role("button", name="Leave", exact=True).click()
            page.get_by_role("alert").get_by_text("own is the only admin of paris").wait_for()
            assert "paris" in own.meshes()
            page.get_by_role("button", name="Cancel").click()

            _row(page, "other").click()
            page.get_by_role("button", name="Make admin…").click()
            page.get_by_role("button", name="Make admin", exact=True).click()
            wait_for_message(page, "other is an admin of paris")
            page.get_by_role("button", name="Evict…").click()
            page.get_by_label("Type other").fill("another")
            page.locator("dialog").get_by_role("button", name="Evict", exact=True).click()
            page.get_by_role("alert").wait_for()
            assert "other" in own.members("paris")
            page.get_by_label("Type other").fill("other")
            page.locator("dialog").get_by_role("button", name="Evict", exact=True).click()
            wait_for_message(page, "Every member in reach has removed its tunnel to other")
            assert "other" not in own.members("paris")
            page.locator("#shown").get_by_text("1 member", exact=True).wait_for()


def wait_for_message(page: Page, words: str) -> None:
    """Wait for a message of the kind that disappears after some seconds. Call this before waiting for anything else."""
    page.locator("#toasts").get_by_text(words, exact=True).wait_for()


def _row(page: Page, name: str) -> Locator:
    return page.locator(".rows .row", has=page.locator(".cell.name", has_text=re.compile(rf"^{name}")))


def test_the_page_loads_nothing_from_elsewhere_and_has_no_code_or_style_of_its_own_in_it() -> None:
    said: Callable[[str], str] = lambda name: (FILES / name).read_text()  # noqa: E731
    files = [path.name for path in FILES.iterdir()]
    for name in files:
        found = set(re.findall(r"(?:https?:)?//[\w.-]+\.\w+", said(name))) - {"http://www.w3.org"}
        assert not found, (name, found)
        # Below a path of a reverse proxy, an absolute path leads elsewhere.
        assert not re.search(r"""(src|href)="/|fetch\(["`]/|["`]/api""", said(name))
        assert not re.search(r"(inner|outer|Adjacent)HTML|document\.write|\beval\b|\bFunction\(", said(name))
    markup = said("index.html")
    assert not re.search(r"\son\w+=|\sstyle=|<style|<script(?![^>]*\ssrc=)", markup)
    linked = set(re.findall(r'(?:src|href)="([^"#]+)"', markup))
    assert linked <= set(files)
    imported = {found for name in files for found in re.findall(r'from "\./([^"]+)"', said(name))}
    assert imported <= set(files)
