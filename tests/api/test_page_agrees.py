"""On real daemons with real tunnels, the page gives the answers of the command line."""

from typing import TYPE_CHECKING

import pytest

from scenarios.real.hosts import World
from tests.api.api_service import api_service
from tests.api.pages import choose, open_rules, open_tab, opened, press, row, rules_text
from tests.daemons.emulated_internet import WEB_4, make_internet, route_to_internet
from tests.daemons.fresh import fresh
from tests.helpers.nodes import Node, control_socket, start_mesh, wait_for

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytestmark = pytest.mark.slow

RULES = "allow: [{from: vps}]\n"


def test_the_page_agrees_with_why_status_rules_diff_and_exit_list(browser: Browser, world: World) -> None:
    vps = Node(fresh(world, "vps"), world.wireguard())
    nas, laptop = (Node(fresh(world, name), world.wireguard(), role="client") for name in ("nas", "laptop"))
    make_internet(world)
    route_to_internet(world, vps.host)
    start_mesh([vps, nas, laptop], "home")
    vps.cli_in_process("exit", "offer")
    wait_for("laptop knows the exit node", lambda: laptop.call("exits")["exits"] != [], 20)

    # The window is a phone's, which has no Shift key.
    with api_service(control_socket(vps.host)) as api, opened(browser, api, width=390, height=844) as page:
        _compare_exit_users(page, vps, laptop)
        _compare_why(page, vps, "allowed")
        _compare_health(page, vps, laptop)
        _compare_rules_diff(page, vps)
        vps.cli_in_process("rules", "apply", "-", "--yes", input=RULES)
        _compare_why(page, vps, "refused")


def _compare_exit_users(page: Page, vps: Node, laptop: Node) -> None:
    def uses_exit() -> bool:
        return any(each["used"] for each in laptop.ask_in_process("exit", "list")["exits"])

    laptop.cli_in_process("exit", "use")
    laptop.host.run(["curl", "-fs", "--noproxy", "*", "-m", "5", f"http://{WEB_4}/"])
    assert uses_exit()
    open_tab(page, "Routes")
    page.get_by_text("Users of vps: laptop.").wait_for()
    laptop.cli_in_process("exit", "off")
    wait_for("laptop uses no exit node", lambda: not uses_exit(), 10)
    page.get_by_text("Users of vps: nobody now.").wait_for()


def _compare_why(page: Page, vps: Node, verdict: str) -> None:
    (said,) = vps.ask_in_process("why", "nas", "--on", "laptop")["access"]["explanations"]
    assert said["verdict"] == verdict
    page.reload()  # Otherwise the last answer would be shown for ten seconds.
    open_tab(page, "Machines")
    choose(page, "laptop")
    press(page, "Path to…")
    choose(page, "nas")
    for sentence in (f"{verdict}: {said['summary']}", *said["remarks"]):
        page.locator("#path").get_by_text(sentence.replace("`", ""), exact=True).wait_for()
    assert page.locator("#path").get_by_text("laptop → vps → nas").count() == (verdict == "allowed")
    page.locator("#close-detail").click()


def _compare_health(page: Page, vps: Node, laptop: Node) -> None:
    def troubled() -> list[str]:
        return [each["name"] for each in vps.ask_in_process("status", "--all")["members"] if not each["healthy"]]

    assert troubled() == []
    page.locator("#health").get_by_text("Members: 3 healthy,").wait_for()
    for node in (laptop, vps):
        node.reconfigure(metricsListen=node.call("status")["gossip"]["port"])  # A problem that is private.
    wait_for("both have a problem", lambda: troubled() == ["laptop", "vps"], 20)
    press(page, "Ask all")
    page.locator("#health").get_by_text("Members: 1 healthy, 2 not healthy,").wait_for()
    page.locator("#search").fill("is:unhealthy")
    row(page, "nas").wait_for(state="detached")
    assert page.locator(".rows .row").count() == 2


def _compare_rules_diff(page: Page, vps: Node) -> None:
    changes = vps.ask_in_process("rules", "diff", "-", input=RULES)["changes"]
    assert changes
    open_rules(page)
    rules_text(page).fill(RULES)
    press(page, "Check")
    shown = page.locator("#panel li:is(.lost, .gained)")
    shown.first.wait_for()
    for change in changes:
        same = shown.filter(has_text=change["from"]).filter(has_text="gain" if change["gained"] else "lose")
        assert same.filter(has_text=change["to"]).count(), shown.all_inner_texts()
