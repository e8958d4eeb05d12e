"""What a refresh of the web UI changes, and what it leaves alone."""

from random import Random

import pytest

from smeg.api.deltas import delta_of
from smeg.errors import Problem
from tests.api.api_service import api_service
from tests.api.canned_meshes import team
from tests.api.pages import choose, open_tab, opened, press, row, until
from tests.helpers.canned_daemon import canned_daemon

pytestmark = pytest.mark.long

REFRESH = "document.dispatchEvent(new Event('visibilitychange'))"


@pytest.fixture(scope="module")
def shown(browser, tmp_path_factory):
    mesh = team(4)
    for member, tags in zip(mesh.members["home"], (["server"], ["server-old"], [], []), strict=True):
        member["tags"] = tags
    path = tmp_path_factory.mktemp("daemon") / "run" / "control.sock"
    with canned_daemon(path) as daemon, api_service(daemon.path) as api:
        mesh.serve(daemon)
        with opened(browser, api, refused=[404, 409, 503]) as page:
            yield daemon, page


def random_json(chance, depth=3):
    kind = chance.randrange(5) if depth else 0
    if kind == 0:
        return chance.choice([None, "", "a", 0, 2.5])
    if kind < 3:
        return [random_json(chance, depth - 1) for _ in range(chance.choice([0, 2, 2]))]
    return {key: random_json(chance, depth - 1) for key in chance.choice(["", "a0", "a0", "b"])}


def test_the_page_rebuilds_any_answer_from_its_delta(shown):
    chance = Random(1)
    pairs = [(random_json(chance), random_json(chance)) for _ in range(200)]
    apply = "async (all) => { const m = await import('./deltas.js'); return all.map((one) => m.applyDelta(...one)); }"
    assert shown[1].evaluate(apply, [[old, delta_of(old, new)] for old, new in pairs]) == [new for _, new in pairs]


def test_the_beginning_of_a_tag_finds_it_but_a_whole_tag_finds_no_other(shown):
    _, page = shown
    for search, found in (("tag:serv", "2 of 4"), ("tag:server", "1 of 4"), ("", "4 members")):
        page.locator("#search").fill(search)
        assert page.locator("#shown").inner_text().startswith(found)


@pytest.mark.parametrize("text", ["#detail h2", ".rows .cell.name"])
def test_selected_text_stays_selected(shown, text):
    _, page = shown
    choose(page, "nas-2")
    row(page, "nas-2").and_(page.locator("[aria-current]")).wait_for()
    select = "(text) => (getSelection().selectAllChildren(window.old = document.querySelector(text)), old.textContent)"
    assert page.evaluate(select, text)
    selected = page.evaluate("String(getSelection())")
    page.evaluate(REFRESH)
    until(page, "!old.isConnected")
    assert page.evaluate("String(getSelection())") == selected != ""


def test_an_error_no_longer_says_that_the_daemon_is_down_when_it_is_back(shown):
    daemon, page = shown
    daemon.answers["reload"] = Problem("daemon-not-running", "smeg-node is not running")
    open_tab(page, "Settings")
    press(page, "Reload the configuration")
    page.locator(".card .error:visible").wait_for()
    page.evaluate(REFRESH)
    page.get_by_text("It is back, so try again").wait_for()
    assert not page.get_by_text("is not running").count()
