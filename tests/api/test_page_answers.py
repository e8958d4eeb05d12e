"""The page shows what members answer about paths, problems and users, and calls the rest unknown. The tests share one
mesh with real tunnels, and build on each other."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import pytest

from scenarios.real.hosts import World
from tests.api.api_service import Service, api_service
from tests.api.canned_meshes import team
from tests.api.pages import choose, open_tab, opened, press, row
from tests.daemons.emulated_internet import WEB_4, make_internet, route_to_internet, serve
from tests.daemons.fresh import fresh
from tests.daemons.lans import plug
from tests.helpers.canned_daemon import canned_daemon
from tests.helpers.nodes import Node, control_socket, start_mesh, wait_for

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page, Route

pytestmark = pytest.mark.long

SUBNET, PRINTER = "192.168.30.0/24", "192.168.30.20"


class Home(NamedTuple):
    vps: Node
    """The admin, the only peer, and the exit node."""
    nas: Node
    """Shares the printer's subnet."""
    laptop: Node
    api: Service


@pytest.fixture(scope="module")
def home(world: World) -> Iterator[Home]:
    vps = Node(fresh(world, "vps"), world.wireguard())
    nas, laptop = (Node(fresh(world, name), world.wireguard(), role="client") for name in ("nas", "laptop"))
    printer = world.host("printer")
    plug(world, nas.host, "192.168.30.1/24")
    plug(world, printer, f"{PRINTER}/24")
    serve(printer)
    make_internet(world)
    route_to_internet(world, vps.host)
    start_mesh([vps, nas, laptop], "home")
    vps.cli_in_process("grant", "nas", "--prefix", SUBNET)
    vps.cli_in_process("exit", "offer")
    vps.cli_in_process("device", "add", "phone", "--endpoint", f"{vps.host.address(4)}:51820")
    wait_for("nas may share", lambda: bool(nas.members("home")["nas"]["rights"]["prefixes"]), 20)
    nas.cli_in_process("share", SUBNET)
    with api_service(control_socket(vps.host)) as api:
        yield Home(vps, nas, laptop, api)


def fetches(node: Node, address: str) -> bool:
    curl = ["curl", "-fs", "--noproxy", "*", "-m", "3", f"http://{address}/"]
    return node.host.run(curl, check=False).returncode == 0


def trace(page: Page, source: str, destination: str) -> None:
    choose(page, source)
    choose(page, destination, "Shift")


def test_a_path_is_the_one_that_its_source_reports_and_follows_the_mesh(browser: Browser, home: Home) -> None:
    def is_direct() -> bool:
        return home.laptop.pings(home.nas.address("home")) and home.laptop.members("home")["nas"]["path"] == "direct"

    with opened(browser, home.api) as page:
        trace(page, "phone", "nas")
        page.locator("#path").get_by_text("blocked: phone to nas").wait_for()
        home.vps.cli_in_process("device", "disable", "phone")
        page.locator("#path").get_by_text("phone is disabled").wait_for()
        trace(page, "laptop", "nas")
        page.locator("#path").get_by_text("laptop → vps → nas", exact=True).wait_for()
        wait_for("the path is direct", is_direct, 30)
        page.locator("#path").get_by_text("laptop → nas", exact=True).wait_for()
        page.locator("#path").get_by_text(re.compile(r"As of \d")).wait_for()


def test_the_users_of_a_subnet_are_listed_and_named_before_they_lose_it(browser: Browser, home: Home) -> None:
    wait_for("laptop reaches the printer", lambda: fetches(home.laptop, PRINTER), 30)
    with opened(browser, home.api) as page:
        choose(page, "nas")
        press(page, "Show who has connected")
        page.locator(".connections").get_by_text(f"laptop → {PRINTER} 80/tcp").wait_for()
        press(page, "Tags and permissions…")
        page.get_by_label("Action").select_option("revocations")
        page.locator("dialog [name=prefixes]").fill(SUBNET)
        press(page, "Save")
        page.get_by_text(f"laptop would lose {SUBNET} through nas").wait_for()
        press(page, "Cancel")
        open_tab(page, "Routes")
        press(page, "Revoke…")
        page.locator("dialog").get_by_text(f"laptop would lose {SUBNET} through nas").wait_for()
    assert home.vps.members("home")["nas"]["shares"] == [SUBNET]


def test_the_users_of_an_exit_node_are_named_and_then_report_its_loss(browser: Browser, home: Home) -> None:
    home.laptop.cli_in_process("exit", "use")
    wait_for("laptop reaches the internet", lambda: fetches(home.laptop, WEB_4), 30)
    with opened(browser, home.api) as page:
        choose(page, "vps")
        press(page, "Tags and permissions…")
        page.get_by_label("Action").select_option("revocations")
        page.get_by_label("Permission to be an exit node").check()
        press(page, "Save")
        page.get_by_text("laptop would lose internet access through vps").wait_for()
        press(page, "Cancel")

        home.vps.cli_in_process("exit", "offer", "--stop")
        wait_for("laptop has a problem", lambda: "exit-gone" in home.laptop.problems(), 30)
        press(page, "Ask all")
        row(page, "laptop").locator(".mark.unhealthy").wait_for()
        page.locator("#health").get_by_text("2 healthy, 1 not healthy, asked").wait_for()
        choose(page, "laptop")
        page.locator("#detail").get_by_text("The kill switch blocks internet traffic").wait_for()


def test_a_service_without_a_healthy_provider_is_not_active(browser: Browser, home: Home) -> None:
    providers = "--served-by", "nas", "--served-by", "laptop"
    assert (
        "no provider" in home.vps.cli_in_process("name", "add", "shop", *providers, "--port", "80", check=False).output
    )
    with opened(browser, home.api) as page:
        open_tab(page, "DNS")
        page.get_by_role("row").filter(has_text="shop").get_by_text("no healthy provider").wait_for()


def test_a_member_that_refuses_or_is_offline_is_not_healthy_and_has_no_guessed_path(
    browser: Browser, home: Home
) -> None:
    home.nas.reconfigure(answerAdmins=False)
    with opened(browser, home.api, refused=[409]) as page:
        trace(page, "nas", "laptop")
        page.locator("#path").get_by_text("the path was not checked").wait_for()
        assert "→" not in page.locator("#path").inner_text()
        page.locator("#detail").get_by_text("Unknown: nas is set not to answer admins.").wait_for()
        page.locator("#health").get_by_text("1 not healthy, 1 refused").wait_for()
        home.laptop.stop()
        page.locator("#path").get_by_text("blocked: nas to laptop").wait_for()
        page.locator("#health").get_by_text("Members: 1 healthy, 1 offline, 1 refused").wait_for()
        assert row(page, "laptop").locator(".mark.unhealthy").count() == 0
        trace(page, "vps", "laptop")
        page.locator("#path").get_by_text("blocked: vps to laptop").wait_for()
        home.laptop.start()
        page.locator("#path").get_by_text("vps → laptop", exact=True).wait_for()


def test_a_device_without_recent_handshakes_is_not_simply_online(browser: Browser, home: Home) -> None:
    def as_if_switched_off(route: Route) -> None:
        listed = route.fetch(headers=route.request.headers | {"delta-base": "none"}).json()
        listed["statics"][0] |= {"presence": "online", "condition": "alive", "handshake_age": 7 * 60}
        route.fulfill(json=listed)

    with opened(browser, home.api) as page:
        page.route("**/members", as_if_switched_off)
        status = row(page, "phone").get_by_text("online, silent for 7 min")
        status.click()
        page.locator("#detail").get_by_text("counts as online until about ten minutes after").wait_for()
        assert status.evaluate("(text) => text.scrollWidth <= text.clientWidth")
        page.unroute_all(behavior="ignoreErrors")


def test_a_large_mesh_is_asked_only_on_request_and_few_at_a_time(browser: Browser, tmp_path: Path) -> None:
    made = team(120).as_admin()
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon, api_service(daemon.path) as api:
        made.serve(daemon)
        with opened(browser, api) as page:
            page.locator("#health").get_by_text("Members: 1 healthy, 119 unknown.").wait_for()
            assert "show" not in [each.name for each in daemon.asked]
            held: list[Route] = []
            page.route("**/report", lambda route: held.append(route))
            press(page, "Ask all")
            with page.expect_request_finished(lambda request: request.url.endswith("/routes")):
                made.happened("back", "home", "paris")
            assert 0 < len(held) <= 4


def test_a_hundred_members_are_asked_again_after_a_minute(browser: Browser, tmp_path: Path) -> None:
    with canned_daemon(tmp_path / "run" / "control.sock") as daemon, api_service(daemon.path) as api:
        team(100).as_admin().serve(daemon)
        with opened(browser, api, refused=[404]) as page:  # The canned daemon has no reports.
            page.route("**/reports", lambda route: route.fulfill(json={"members": []}))
            page.clock.install()
            with page.expect_response("**/reports"):
                page.reload()
            page.locator("#health").get_by_text("99 offline").wait_for()
            with page.expect_request("**/reports", timeout=5000):
                page.clock.fast_forward(62_000)
                page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
