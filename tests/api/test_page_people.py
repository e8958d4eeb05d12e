"""An admin onboards, extends and removes a contractor in a real browser. Her machines have real tunnels."""

import time

import pytest

from tests.api.pages import browser_on, choose, open_rules, open_tab, press, row, rules_text
from tests.api.remote_browsers import Home, open_in, request
from tests.daemons.fresh import fresh
from tests.daemons.unprivileged import serve_name
from tests.helpers.nodes import Node, wait_for_value

pytestmark = pytest.mark.long
MARKUP = "<img src=x>"


@pytest.fixture(scope="module")
def home(world):
    return Home(world)


def name_field(dialog):
    return dialog.locator("[name=owner]")


def test_a_contractors_access_follows_each_dialog(world, home, chromium, tmp_path):
    laptop = Node(fresh(world, "laptop"), world.wireguard())
    server = home.server
    laptop.start()
    serve_name(server.host)
    server.call("rules-apply", mesh="home", text="allow:\n  - {from: server}\n")

    def has_access(*expected):
        url, hosts = f"http://[{server.address('home')}]:8000/", (laptop.host, home.phone.host)
        wait_for_value("her access", lambda: tuple(request(h, url, seconds=2)[0] == 200 for h in hosts), expected, 60)

    def days_left():
        machines = server.call("owned-machines", mesh="home")["machines"]
        return [round((each["ends"] - time.time()) / 86400) for each in machines]

    with browser_on(server.host, chromium, tmp_path) as browser:
        page = open_in(browser.new_context(), f"http://localhost:51880/#token={home.api_token}")
        dialog = page.locator("dialog")
        open_tab(page, "People")
        page.get_by_text("Nobody is listed yet").wait_for()
        press(page, "Add a person…")
        dialog.get_by_label("Access lasts").select_option("7 days")
        dialog.get_by_label("May reach").select_option("Whatever the access rules allow")
        press(page, "Invite a Linux machine as a member instead")
        dialog.get_by_text("Several machines").click()
        dialog.get_by_label("Type").select_option(index=0)
        name_field(dialog).fill("<>")
        press(page, "Invite")
        dialog.get_by_role("alert").wait_for()
        name_field(dialog).fill("Carol")
        press(page, "Invite")
        laptop.cli("join-mesh", dialog.get_by_label("Command").input_value().split()[-1])
        dialog.get_by_text("laptop has joined").wait_for()
        press(page, "Close")
        assert server.members("home")["laptop"]["rights"]["role"] == "client"

        press(page, "Add a phone…")
        press(page, "Add")
        home.phone.up(dialog.get_by_role("textbox", name="Configuration", exact=True).input_value())
        press(page, "Close")
        assert days_left() == [7, 7]
        has_access(False, False)

        open_rules(page)
        for label, option in (("Source", "user:carol"), ("Destination", "server"), ("Ports", "All traffic")):
            page.get_by_role("combobox", name=label).select_option(option)
        press(page, "Add rule")
        wait_for_value("the rule is written", lambda: "user:carol" in rules_text(page).input_value(), True, 20)
        page.get_by_text("What would change").wait_for()
        press(page, "Apply")
        has_access(True, True)

        for name in ("laptop", "carol-phone"):
            server.call("grant", mesh="home", node=name, lasts=1)
        has_access(False, False)
        open_tab(page, "Machines")
        row(page, "laptop").get_by_role("button", name="Extend").wait_for()
        open_tab(page, "People")
        page.get_by_role("cell", name="carol-phone").click()
        dialog.get_by_role("row", name="carol-phone").get_by_text("expired on").wait_for()
        press(page, "laptop")
        row(page, "laptop").get_by_role("button", name="Extend").click()
        dialog.get_by_label("Access lasts").select_option("90 days")
        press(page, "Save")
        has_access(True, False)
        open_tab(page, "People")
        press(page, "Extend…")
        dialog.get_by_label("Time").select_option("30 days")
        dialog.get_by_label("Counted").select_option("from now")
        press(page, "Extend")
        has_access(True, True)
        assert days_left() == [30, 90]
        press(page, "Extend…")
        press(page, "Extend")
        wait_for_value("a week is added", days_left, [37, 97], 20)

        open_tab(page, "Machines")
        choose(page, "phone")
        press(page, "Owner and expiry…")
        dialog.get_by_label("Owner").fill("carol")
        press(page, "Save")
        row(page, "phone").get_by_text("carol").wait_for()
        assert page.evaluate("new Set([...document.querySelectorAll('.rows .state')].map(c => c.offsetLeft)).size") == 1

        open_tab(page, "People")
        press(page, "Remove…")
        dialog.get_by_text("Evict the device carol-phone").wait_for()
        dialog.get_by_text("remove that whole rule").wait_for()
        dialog.get_by_label("Reason").fill(MARKUP)
        dialog.get_by_label("Type carol").fill("carol")
        press(page, "Remove")
        has_access(False, False)
        press(page, "Close")
        page.get_by_text("Nobody is listed yet").wait_for()
        open_tab(page, "History")
        page.get_by_text("server evicted the device carol-phone (carol)").wait_for()
        page.get_by_text(MARKUP).first.wait_for()
        assert not page.locator("main img").count()


def test_a_new_person_needs_a_name_and_a_phone_keeps_what_was_entered(home, chromium, tmp_path):
    home.server.call("rules-apply", mesh="home", text="allow: [{from: server}]")
    with browser_on(home.server.host, chromium, tmp_path) as browser:
        page = open_in(browser.new_context(), f"http://localhost:51880/#token={home.api_token}")
        page.wait_for_selector("#live.good", state="attached")
        dialog = page.locator("dialog")
        open_tab(page, "People")
        press(page, "Add a person…")
        assert not name_field(dialog).evaluate("input => input.checkValidity()")
        name_field(dialog).fill("Pia O'Neill")
        dialog.get_by_label("May reach").select_option("Whatever the access rules allow")
        dialog.get_by_label("Access lasts").select_option("7 days")
        press(page, "Invite a Linux machine as a member instead")
        press(page, "Add a phone instead")
        dialog.get_by_label("Device name").fill("tablet")
        press(page, "Add")
        dialog.get_by_text("Its access expires on").wait_for()
    (row,) = home.server.call("owned-machines", mesh="home")["machines"]
    assert (row["owner"], round((row["ends"] - time.time()) / 86400)) == ("pia-oneill", 7)
