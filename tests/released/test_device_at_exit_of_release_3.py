"""A device reaches the internet through an exit of release 3, which does not know its IPv4 address."""

from __future__ import annotations

import pytest

from scenarios.real.hosts import World
from tests.daemons.emulated_internet import WEB_4, WEB_6, make_internet, route_to_internet
from tests.daemons.phones import Phone
from tests.helpers.nodes import wait_for, wait_for_value
from tests.released import programs
from tests.released.network import Node, side_by_side, until

pytestmark = pytest.mark.long


def test_it_has_names_and_both_families_with_its_own_rights(
    world: World, tmp_path_factory: pytest.TempPathFactory
) -> None:
    def allow(*sources: str) -> None:
        rules = "".join(f"- {{from: {source}, to: internet}}\n" for source in sources)
        peer.ask("rules", "apply", "home", "-", "--yes", input=f"allow:\n{rules}")

    make_internet(world)
    old = Node(world.host("old"), world.wireguard(), programs.install(3, tmp_path_factory.mktemp("release")))
    peer = Node(world.host("peer"), world.wireguard(), role="peer")
    for node in (old, peer):
        route_to_internet(world, node.host)
    side_by_side(old.start, peer.start)
    peer.ask("new-mesh", "home")
    old.join("home", peer, "--exit")
    old.ask("exit", "offer")
    until("the exit is known", lambda: peer.call("exits")["exits"])
    peer.ask("exit", "use")
    phone = Phone(world)
    phone.up(peer.ask("device", "add", "phone", "--exit")["configuration"])

    allow("peer")
    for address in (WEB_4, f"[{WEB_6}]"):
        argv = ["curl", "-s", "--noproxy", "*", "--max-time", "3", address]
        wait_for("it is refused", lambda argv=argv: phone.host.run(argv, check=False).returncode == 7, 20)
    allow("peer", "phone")
    for family in (4, 6):
        page = f"internet sees {old.host.address(family)}"
        wait_for_value("the page", lambda family=family: phone.curl("www.test", f"-{family}"), page, 20)
