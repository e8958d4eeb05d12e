"""Before an exit node or a subnet is revoked or stopped, the page names those who would lose it, and they do. The
tests share one mesh with real tunnels, and build on each other."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

import pytest

from scenarios.real.hosts import Host, World
from tests.api.api_service import Service, api_service
from tests.api.pages import choose, open_tab, opened, press
from tests.daemons.emulated_internet import WEB_4, make_internet, route_to_internet, serve
from tests.daemons.fresh import fresh
from tests.daemons.lans import plug
from tests.daemons.phones import Phone
from tests.helpers.nodes import Node, control_socket, start_mesh, wait_for

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytestmark = pytest.mark.long

PRINTERS = {"192.168.30.0/24": "192.168.30.20", "fd20:30::/64": "[fd20:30::20]"}
UNUSED = "192.168.40.0/24"


class Home(NamedTuple):
    vps: Node
    """The admin, and the phone's peer."""
    gate: Node
    """The exit node and the subnet router."""
    laptop: Node
    phone: Phone
    api: Service


@pytest.fixture(scope="module")
def home(world: World) -> Iterator[Home]:
    vps, gate = (Node(fresh(world, name), world.wireguard()) for name in ("vps", "gate"))
    laptop = Node(fresh(world, "laptop"), world.wireguard(), role="client")
    printer = world.host("printer")
    for host, number in ((gate.host, 1), (printer, 20)):
        plug(world, host, f"192.168.30.{number}/24")
        host.run(["ip", "address", "add", f"fd20:30::{number}/64", "dev", "lan", "nodad"])
    gate.host.run(["ip", "address", "add", "192.168.40.1/24", "dev", "lan"])
    printer.run(["ip", "route", "add", "default", "via", "fd20:30::1"])
    serve(printer)
    make_internet(world)
    route_to_internet(world, gate.host)
    start_mesh([vps, gate, laptop], "home")
    subnets = [*PRINTERS, UNUSED]
    vps.call("grant", mesh="home", node="gate", exit=True, prefixes=subnets)
    wait_for("gate has its permissions", lambda: gate.members("home")["gate"]["rights"]["exit"], 20)
    gate.cli_in_process("exit", "offer")
    for subnet in subnets:
        gate.cli_in_process("share", subnet)
    with api_service(control_socket(vps.host)) as api:
        yield Home(vps, gate, laptop, Phone(world), api)


def fetches(host: Host, address: str) -> bool:
    return host.run(["curl", "-fgs", "--noproxy", "*", "-m", "3", f"http://{address}/"], check=False).returncode == 0


def ask_to_revoke(page: Page, subnet: str) -> str:
    page.get_by_role("row").filter(has_text=subnet).get_by_role("button", name="Revoke…").click()
    return page.locator("dialog[open]").inner_text()


def test_a_machine_names_its_users_before_it_stops_its_own_offers(browser: Browser, home: Home) -> None:
    wait_for("vps knows the exit node", lambda: home.vps.call("exits")["exits"] != [], 20)
    home.vps.cli_in_process("exit", "use")
    wait_for("vps reaches the internet", lambda: fetches(home.vps.host, WEB_4), 30)
    for address in PRINTERS.values():
        wait_for(f"laptop reaches {address}", lambda address=address: fetches(home.laptop.host, address), 30)
    with api_service(control_socket(home.gate.host)) as api, opened(browser, api) as page:
        open_tab(page, "Routes")
        dialog = page.get_by_role("dialog")
        for subnet in PRINTERS:
            page.get_by_role("row").filter(has_text=subnet).get_by_role("button", name="Stop sharing…").click()
            assert f"\nlaptop would lose {subnet} through gate.\n" in dialog.inner_text()
            press(page, "Cancel")
        press(page, "Stop offering gate…")
        assert "vps would lose internet access through gate." in dialog.inner_text()
        assert home.gate.call("exits")["offers"]
        press(page, "Stop offering")
        wait_for("gate has stopped", lambda: not home.gate.call("exits")["offers"], 20)
    home.vps.cli_in_process("exit", "off")
    home.gate.cli_in_process("exit", "offer")
    wait_for("vps knows it again", lambda: home.vps.call("exits")["exits"] != [], 20)


def test_only_the_users_of_a_subnet_are_named_and_then_lose_it(browser: Browser, home: Home) -> None:
    for printer in PRINTERS.values():
        wait_for(f"laptop reaches {printer}", lambda printer=printer: fetches(home.laptop.host, printer), 30)
    with opened(browser, home.api) as page:
        open_tab(page, "Routes")
        assert f"No connection to {UNUSED} through gate was recorded" in ask_to_revoke(page, UNUSED)
        press(page, "Cancel")
        for subnet, printer in PRINTERS.items():
            assert f"\nlaptop would lose {subnet} through gate.\n" in ask_to_revoke(page, subnet)
            press(page, "Revoke")
            wait_for("laptop has lost it", lambda printer=printer: not fetches(home.laptop.host, printer), 20)


def test_idle_and_indirect_users_of_an_exit_node_are_named_and_then_lose_it(browser: Browser, home: Home) -> None:
    home.laptop.reconfigure(answerAdmins=False)
    home.vps.cli_in_process("exit", "use")
    wait_for("vps uses gate", lambda: home.vps.call("exits")["exits"][0]["used"], 30)
    home.phone.scan(home.vps, "home", "--exit", "--endpoint", f"{home.vps.host.address(4)}:51820")
    with opened(browser, home.api) as page:
        open_tab(page, "Routes")
        page.get_by_role("row").filter(has_text="gate").get_by_text("phone, vps", exact=True).wait_for()
        open_tab(page, "Machines")
        choose(page, "gate")
        press(page, "Tags and permissions…")
        page.get_by_label("Action").select_option("revocations")
        page.get_by_label("Permission to be an exit node").check()
        press(page, "Save")
        warning = page.locator("dialog").get_by_role("alert").inner_text()
        assert "phone, vps would lose internet access through gate. Whether laptop would lose it is unknown" in warning

        users = home.vps.host, home.phone.host
        wait_for("both reach the internet", lambda: all(fetches(host, WEB_4) for host in users), 30)
        press(page, "Save")
        wait_for("both have lost it", lambda: not any(fetches(host, WEB_4) for host in users), 30)


def test_the_path_of_a_connected_device_leads_through_its_peer(browser: Browser, home: Home) -> None:
    with opened(browser, home.api) as page:
        for source, destination, path in (
            ("phone", "gate", "phone → vps → gate"),
            ("gate", "phone", "gate → vps → phone"),
        ):
            choose(page, source)
            choose(page, destination, "Shift")
            page.locator("#path").get_by_text(path, exact=True).wait_for()
