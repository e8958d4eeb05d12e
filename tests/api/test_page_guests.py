"""An admin adds guests in a real browser. Every machine has real tunnels, and every pair's access is checked."""

from contextlib import ExitStack

import pytest

from tests.api.office import SUBNET, Office
from tests.api.pages import browser_on, open_tab, press
from tests.api.remote_browsers import open_in
from tests.daemons.phones import Phone
from tests.helpers.nodes import wait_for, wait_for_value

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600),
    pytest.mark.filterwarnings("ignore::DeprecationWarning"),  # The provider uses deprecated parts of Authlib.
]
WEB = "HTTP and HTTPS (80, 443)"
WITHOUT_RULES = {
    "server": {"nas", "nas:8000", "staff", "phone", "bench", "printer", "internet"},
    "staff": {"server", "nas", "nas:8000", "phone", "bench", "printer", "internet"},
    "nas": {"server", "staff", "phone", "bench", "printer"},
    "phone": {"server", "nas", "nas:8000", "staff", "bench", "printer"},
    "bench": {"server", "nas", "nas:8000", "staff", "phone"},
}


@pytest.fixture
def office(world, tmp_path, monkeypatch):
    with ExitStack() as stack:
        yield Office(world, tmp_path, stack, monkeypatch)


def test_guests_reach_what_was_chosen_and_nobody_else_loses_access(world, office, chromium, tmp_path):
    server = office.server
    expected = {source: set(reached) for source, reached in WITHOUT_RULES.items()}

    def check_access():
        wait_for_value("every pair's access", office.access, expected, 20)

    def expect_new(name, reached):
        for source in expected.keys() - {"priya", "omar"}:
            expected[source].add(name)
        expected[name] = reached

    def rules():
        return server.call("rules", mesh="home")["text"]

    check_access()
    with browser_on(server.host, chromium, tmp_path) as browser:
        page = open_in(browser.new_context(), f"http://localhost:51880/#token={office.api_token}")
        dialog = page.locator("dialog")
        open_tab(page, "People")

        def begin(name):
            press(page, "Add a person…")
            dialog.locator("[name=owner]").fill(name)

        def choose_reach(destination, ports):
            dialog.get_by_role("combobox", name="Destination").last.select_option(destination)
            dialog.get_by_role("combobox", name="Ports").last.select_option(ports)

        def take(name):
            secret = dialog.get_by_role("textbox", name=name, exact=True).input_value()
            press(page, "Close")
            return secret

        begin("tom")
        dialog.get_by_label("Access lasts").select_option("7 days")
        dialog.get_by_label("May reach").select_option("Whatever the access rules allow")
        press(page, "Invite a Linux machine as a member instead")
        press(page, "Invite")
        dialog.get_by_role("alert").get_by_text("choose a destination").wait_for()
        press(page, "Cancel")

        begin("Priya Nair")
        dialog.get_by_text("this person is called priya-nair").wait_for()
        dialog.get_by_label("Access lasts").select_option("30 days")
        choose_reach("nas", WEB)
        press(page, "Invite a Linux machine as a member instead")
        dialog.get_by_label("join as a member").check()
        held = []
        page.route("**/invites", lambda route: held.append(route), times=1)
        press(page, "Invite")
        progress = dialog.get_by_text("Waiting until the online members")
        wait_for("the dialog waits", lambda: progress.is_visible() and bool(held), 20)
        held[0].continue_()
        priya = office.add_node("priya", take("Token"))
        wait_for("she knows the exit node", lambda: priya.call("exits")["exits"] != [], 20)
        wait_for("it is denied to her", lambda: priya.call("exits")["exits"][0]["denied"], 20)
        assert priya.cli_in_process("exit", "use", check=False).exit_code == 1
        expect_new("priya", {"nas"})
        check_access()
        assert rules() is None

        page.get_by_role("button", name="priya-nair", exact=True).click()
        dialog.get_by_role("row", name="priya").get_by_text("online").wait_for()
        press(page, "Close")

        begin("omar")
        choose_reach(SUBNET, "All traffic")
        press(page, "Add another destination")
        choose_reach("nas", "Other ports…")
        dialog.get_by_label("Port numbers").last.fill("8000")
        press(page, "Add")
        omar = Phone(world, "omar", 8)
        omar.up(take("Configuration"))
        devices = server.call("list-devices", mesh="home")["devices"]
        office.watch(omar.host, next(row["address"] for row in devices if row["name"] == "omar-phone"))
        expect_new("omar", {"printer", "nas:8000"})
        expected["bench"].remove("omar")  # His file routes only his own mesh and his reach.
        check_access()

        page.get_by_role("row", name="omar-phone").get_by_role("button", name="Add a phone…").click()
        press(page, "Add")
        dialog.get_by_text("omar-phone-2 was added").wait_for()
        assert SUBNET in take("Configuration")

        begin("dana")
        dialog.get_by_label("May reach").select_option("Whatever the access rules allow")
        press(page, "Invite a Linux machine as a member instead")
        press(page, "Invite")
        office.add_node("desk", take("Token"))
        expect_new("desk", {*expected, "nas:8000", "printer"})
        check_access()

        page.get_by_role("row", name="priya-nair").get_by_role("button", name="Remove…").click()
        dialog.get_by_text("End the reach: nas").wait_for()
        dialog.get_by_label("Type priya-nair").fill("priya-nair")
        press(page, "Remove")
        page.get_by_text("priya-nair was removed").first.wait_for()
        expected["priya"] = set()
        for reached in expected.values():
            reached.discard("priya")
        check_access()
