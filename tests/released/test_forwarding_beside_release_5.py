"""An admin of release 5 changes names in a mesh whose forwarded domains have ports and second servers."""

from __future__ import annotations

import pytest

from scenarios.real.hosts import World
from tests.helpers.left_out import need
from tests.helpers.nodes import wait_for_value
from tests.released import programs
from tests.released.network import PATIENT, Node, look_up, side_by_side, until

pytestmark = pytest.mark.long
DNSMASQ = "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-dynamic --local=/lan/"


def test_release_5_asks_the_first_server_and_keeps_the_details(
    world: World, tmp_path_factory: pytest.TempPathFactory
) -> None:
    need("dnsmasq", "dig")
    keys = {"dnsAddress": "::1", "acceptNames": ["lan"]}
    old = Node(world.host("old"), world.wireguard(), programs.install(5, tmp_path_factory.mktemp("release")), **keys)
    new = Node(world.host("new"), world.wireguard(), **keys)
    side_by_side(old.start, new.start)
    for port in (53, 5353):
        new.host.start([*DNSMASQ.split(), f"--port={port}", f"--txt-record=office.lan,{port}"])
    new.call("new-mesh", name="home")
    old.call("join-mesh", token=new.call("invite", mesh="home")["token"])
    until("the admin knows it", lambda: "old" in new.members("home"))
    new.call("admin-add", mesh="home", node="old")

    def has_servers(node: Node, expected: dict[str, list[str] | None]) -> None:
        def servers() -> dict[str, list[str] | None]:
            return {row["name"]: row.get("servers") for row in node.call("list-names", mesh="home")["names"]}

        wait_for_value(f"the names on {node.host.name}", servers, expected, PATIENT)

    new.call("forward-domain", mesh="home", domain="lab.lan", target="new", second="old")
    said = new.cli("name", "forward", "office.lan", "new:5353", "--second", "old").stderr
    assert "on old asks port 53 instead of 5353 and never asks the second server" in " ".join(said.split())
    has_servers(old, {"lab.lan": None, "office.lan": None})
    old.wait_until_it_pings(new.members("home")["new"]["address"])
    assert [look_up(node, "office.lan", "TXT") for node in (old, new)] == [['"53"'], ['"5353"']]

    until("it is an admin", lambda: old.cli("name", "add", "wiki", "old").returncode == 0)
    old.call("forward-domain", mesh="home", domain="lab.lan", target="old", replace=True)
    expected = {"lab.lan": ["old"], "office.lan": ["new:5353", "old"], "wiki.home.smeg": []}
    has_servers(new, expected)
    assert len(new.call("list-names", mesh="home")["warnings"]) == 1
    assert (old.call("status")["problems"], old.call("list-names", mesh="home")["notes"]) == ([], [])

    old.call("admin-remove", mesh="home", node="new")
    old.call("remove-name", mesh="home", name="wiki")
    del expected["wiki.home.smeg"]
    has_servers(new, expected)
    side_by_side(old.stop, new.stop)
