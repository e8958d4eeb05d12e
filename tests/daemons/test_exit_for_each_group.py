"""With real tunnels, sales never leaves from the exit node `office`: by choice, failover, a chain, or from a phone."""

import pytest

from scenarios.real.hosts import Host, World
from tests.daemons.emulated_internet import WEB_4, WEB_6, make_internet, route_to_internet
from tests.daemons.phones import Phone
from tests.helpers.nodes import Node, all_at_once, wait_for, wait_for_value

pytestmark = pytest.mark.long

MESH = "work"
RULES = """allow:
  - {from: all, to: all}
  - {from: [ada, cheap], to: internet, via: office}
  - {from: tag:sales, to: internet, via: tag:public}
"""
REFUSED = {"refused"}


def seen_as(host: Host) -> set[str]:
    """The web server's pages by IPv4 and IPv6, which name the source. curl ends with 7 if it cannot connect."""
    curl = ["curl", "-s", "--noproxy", "*", "--max-time", "2"]
    attempts = (host.run([*curl, url], check=False) for url in (WEB_4, f"[{WEB_6}]"))
    return {"refused" if each.returncode == 7 else each.stdout.strip() for each in attempts}


def pages_of(node: Node) -> set[str]:
    return {f"internet sees {node.host.address(family)}" for family in (4, 6)}


def test_sales_never_leaves_from_the_office(world: World) -> None:
    make_internet(world)
    nodes = [Node(world.host(name), world.wireguard()) for name in ("office", "cheap", "ada", "sam")]
    office, cheap, ada, sam = nodes
    for node in nodes:
        route_to_internet(world, node.host)
    all_at_once(node.start for node in nodes)
    office.call("new-mesh", name=MESH)
    for node, grants in ((cheap, {"exit": True, "tags": ["public"]}), (ada, {}), (sam, {"tags": ["sales"]})):
        node.call("join-mesh", token=office.call("invite", mesh=MESH, **grants)["token"])
    office.cli_in_process("exit", "offer")
    cheap.cli_in_process("exit", "offer")
    wait_for("the exit nodes are known", lambda: all(len(each.call("exits")["exits"]) == 2 for each in (ada, sam)), 30)

    def settles(host: Host, expected: set[str]) -> None:
        def pages() -> set[str]:
            found = seen_as(host)
            assert not found & pages_of(office)
            return found

        wait_for_value("the pages", pages, expected, 30)

    # A choice that is older than the rules.
    sam.cli_in_process("exit", "use", "office")
    office.cli_in_process("rules", "apply", MESH, "-", "--yes", input=RULES)
    wait_for("the rules are enforced", lambda: not office.cli_in_process("rules", "status", check=False).exit_code, 30)
    settles(sam.host, REFUSED)
    sam.cli_in_process("exit", "use", "cheap")
    settles(sam.host, pages_of(cheap))

    # A chain.
    cheap.cli_in_process("exit", "use", "office")
    wait_for_value("the chain", lambda: seen_as(cheap.host), pages_of(office), 30)
    settles(sam.host, REFUSED)
    cheap.cli_in_process("exit", "off")
    settles(sam.host, pages_of(cheap))

    # A phone whose peer may use the office, and then one that the rules allow there.
    ada.cli_in_process("exit", "use", "office")
    wait_for_value("staff", lambda: seen_as(ada.host), pages_of(office), 30)
    phone = Phone(world)
    phone.scan(ada, MESH, "--exit")
    wait_for("the phone is known", lambda: "phone" in office.cli_in_process("members").stdout, 20)
    office.cli_in_process("grant", "phone", "--tag", "sales")
    wait_for("its tag is known", lambda: "may use an" in ada.cli_in_process("why", "phone", "internet").stdout, 20)
    settles(phone.host, REFUSED)
    wider = RULES + "  - {from: phone, to: internet, via: office}\n"
    office.cli_in_process("rules", "apply", MESH, "-", "--yes", input=wider)
    wait_for_value("an allowed phone", lambda: seen_as(phone.host), pages_of(office), 30)

    # A failover.
    sam.cli_in_process("exit", "use", check=False)
    settles(sam.host, pages_of(cheap))
    cheap.cli_in_process("exit", "offer", "--stop")
    wait_for("status says why", lambda: "exit-forbidden" in sam.problems(), 30)
    settles(sam.host, REFUSED)
