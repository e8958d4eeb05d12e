"""The web UI works with a finger, and on a narrow screen nothing is hidden without a sign."""

import re
from itertools import combinations

import pytest

from tests.api.api_service import api_service
from tests.api.canned_meshes import node_id, team
from tests.api.pages import open_tab, opened, row
from tests.helpers.canned_daemon import canned_daemon

pytestmark = pytest.mark.long

PROBLEMS = [{"code": "some", "message": f"problem {number}", "hint": "a long hint " * 9} for number in range(4)]
CHANGES = 30
TEXT_BOXES = """(links) => links.map((link) => {
  const range = new Range();
  range.selectNodeContents(link);
  return range.getBoundingClientRect().toJSON();
})"""
CUTTING_ANCESTORS = """(element) => {
  const found = [];
  for (let one = element; one; one = one.parentElement)
    if (getComputedStyle(one).overflowY !== "visible" && one.scrollHeight > one.clientHeight + 1)
      found.push(one.id || one.tagName);
  return found;
}"""


def admission(name):
    signed = {"at": 0, "what": "admitted", "by": "paris", "signer": node_id("paris")}
    return signed | {"subject": name, "name": name, "id": node_id(name), "detail": "", "summary": ""}


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    with canned_daemon(tmp_path_factory.mktemp("daemon") / "run" / "control.sock") as daemon:
        team(4).serve(daemon, PROBLEMS)
        daemon.answers["history"] = {"entries": [admission(f"pc-{at}") for at in range(CHANGES)], "missing": 0}
        with api_service(daemon.path) as api:
            yield api


@pytest.fixture
def page(browser, api):
    with opened(browser, api, refused=[404, 409], width=390, height=844, has_touch=True) as page:
        yield page


def test_taps_choose_both_ends_of_a_path(page):
    row(page, "nas-2").locator(".cell.name").tap()
    page.get_by_role("button", name="Path to…").tap()
    row(page, "workstation-3").locator(".cell.name").tap()
    page.locator("#path .verdict", has_text=re.compile("allowed: nas-2 .*workstation-3")).wait_for()


def test_banners_are_whole_and_a_button_counts_and_shows_the_others(page):
    banners = page.locator("#attention .problem:visible")
    more = page.get_by_role("button", name=re.compile(r"Show \d+ more"))
    assert 0 < banners.count() < len(PROBLEMS)
    assert more.inner_text() == f"Show {len(PROBLEMS) - banners.count()} more"
    assert banners.first.evaluate(CUTTING_ANCESTORS) == []
    more.tap()
    assert banners.count() == len(PROBLEMS)
    assert banners.last.evaluate(CUTTING_ANCESTORS) == []


def test_the_names_of_the_tabs_stand_apart(page):
    for one, other in combinations(page.locator("#tabs a").evaluate_all(TEXT_BOXES), 2):
        if one["top"] == other["top"]:
            assert other["left"] - one["right"] >= 16


def test_the_history_has_no_scrolling_box_of_its_own(page):
    open_tab(page, "History")
    entries = page.get_by_role("region", name="Audit log").get_by_role("listitem")
    assert entries.nth(CHANGES - 1).evaluate(CUTTING_ANCESTORS) == ["panel"]
