"""A row of the web UI says all that the daemon knows about it, and without delay."""

import pytest

from tests.api.api_service import api_service
from tests.api.canned_meshes import node_id, team
from tests.api.pages import open_tab, opened, press, row
from tests.helpers.canned_daemon import canned_daemon

pytestmark = pytest.mark.long

LAN = "192.168.1.0/24"
NO_DNS = "its DNS server does not answer"


@pytest.fixture(scope="module")
def shown(browser, tmp_path_factory):
    path = tmp_path_factory.mktemp("daemon") / "run" / "control.sock"
    with canned_daemon(path) as daemon, api_service(daemon.path) as api:
        team(4).as_admin().serve(daemon)
        daemon.answers |= {"shares": {}, "exits": {}}
        with opened(browser, api, refused=[404, 409]) as page:
            yield daemon, page


def table_row(page, name):
    return page.get_by_role("row").filter(has=page.get_by_role("cell", name=name, exact=True))


def test_of_two_sites_with_one_subnet_each_row_says_where_the_real_addresses_lead(shown):
    daemon, page = shown
    common = {"network": LAN, "mesh": "home", "state": "alive", "first_site": "office"}
    shares = [{**common, "name": name, "site": site} for name, site in (("gate", "office"), ("pi", "cabin"))]
    daemon.answers["shares"] = {"shares": shares}
    open_tab(page, "Machines")
    open_tab(page, "Routes")
    table_row(page, "gate").get_by_text("lead here").wait_for()
    table_row(page, "pi").get_by_text("lead to office").wait_for()


def test_an_impaired_exit_node_is_a_last_resort_and_one_in_use_is_not_offered(shown):
    daemon, page = shown
    exits = [
        {"name": name, "node": node_id(name), "mesh": "home", "state": "alive", **more}
        for name, more in (("oslo", {"used": True}), ("rome", {"impairment": NO_DNS}))
    ]
    daemon.answers["exits"] = {"exits": exits, "uses": True, "uses_exits": [node_id("oslo")]}
    open_tab(page, "Machines")
    open_tab(page, "Routes")
    page.get_by_text(f"rome is only a last resort: {NO_DNS}").wait_for()
    states = [table_row(page, name).locator("[data-heading=Status]").inner_text() for name in ("oslo", "rome")]
    assert states == ["online, in use", "last resort"]
    assert [table_row(page, name).get_by_role("button", name="Use").count() for name in ("oslo", "rome")] == [0, 1]


def test_the_history_has_a_change_of_this_page_at_once(shown):
    daemon, page = shown
    entries = [{"what": "admitted", "subject": "nas-2", "name": "nas-2", "by": "gate"}]
    change = {"what": "tags-changed", "subject": "nas-2", "name": "nas-2", "by": "gate", "at": 1, "summary": "backup"}

    def grant(arguments):
        entries.append(change)
        return {"changed": True, "delivered": True}

    daemon.answers |= {"history": {"entries": entries}, "grant": grant}
    page.evaluate("performance.now = () => 0")  # So the history is never fetched again for its age.
    open_tab(page, "History")
    page.get_by_text("gate added nas-2").wait_for()
    open_tab(page, "Machines")
    row(page, "nas-2").get_by_role("checkbox").click()
    page.locator("#selection [data-action=tag]").click()
    page.get_by_role("textbox", name="Tags").fill("backup")
    press(page, "Save")
    page.locator("dialog[open]").wait_for(state="detached")
    open_tab(page, "History")
    page.get_by_text("gate set the tags of nas-2: backup").wait_for()
