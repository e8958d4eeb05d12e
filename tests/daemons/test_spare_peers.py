"""A phone with a spare file: members reach it by whichever file is switched on, also while its first peer is dead."""

import signal
from typing import Any

import pytest

from tests.daemons.phones import Phone
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.long

MESH = "home"
RULES = "allow:\n  - {from: [member, first, spare], to: all}\n  - {from: phone.first, to: member}\n"
DOCKER = "table ip filter { chain FORWARD { type filter hook forward priority filter; policy drop; }; }"


def row(node: Node) -> Any:
    rows = node.call("list-devices", mesh=MESH)["devices"]
    return rows[0] if rows else {}


def ping(node: Node, address: str) -> Any:
    return node.host.run(["ping", "-c1", "-i0.1", "-w1", address], check=False)


def reaches(node: Node, address: str) -> None:
    wait_for(f"{node.host.name} reaches {address}", lambda: ping(node, address).returncode == 0, 20)


def test_members_follow_the_file_that_is_switched_on() -> None:
    with make_world() as world:
        names = ("first", "spare", "member", "guest")
        first, spare, member, guest = (Node(world.host(name), world.wireguard()) for name in names)
        spare.host.run(["nft", "-f", "-"], input=DOCKER)
        start_mesh([member, first, spare, guest], MESH)
        phone = Phone(world)
        made = phone.scan(first, MESH, "--spare", "spare")
        files = {first: made["configuration"], spare: made["spare_configuration"]}
        wait_for("the admin knows the phone", lambda: bool(row(member)), 20)
        member.cli_in_process("rules", "apply", "-", input=RULES)

        def is_refused() -> bool:
            return "filtered" in ping(guest, made["ipv4"]).stdout

        def is_served_by(peer: Node, *nodes: Node) -> None:
            for node in (member, *nodes):
                for address in (made["address"], made["ipv4"]):
                    reaches(node, address)
            assert row(member)["via"] == peer.host.name
            wait_for("the phone reaches a member by name", lambda: phone.pings("member"), 20)
            wait_for("the rules keep the guest out", is_refused, 20)

        is_served_by(first, first, spare)
        wait_for("it is known to be connected", lambda: row(member)["connected"], 20)
        for peer in (spare, first, spare, first):
            phone.up(files[peer])
            is_served_by(peer, first, spare)

        # The spare knows the phone after a restart, although nobody can ask the first peer.
        first.stop(signal.SIGINT)
        spare.stop(signal.SIGINT)
        spare.start()
        wait_for("the spare offers a tunnel", lambda: row(member)["wireguard"] in spare.wireguard_peers(), 20)
        wait_for("the spare is back", lambda: member.pings(spare.address(MESH)), 20)
        phone.up(files[spare])
        is_served_by(spare, spare)
        assert (row(member)["first_peer"], row(member)["spare"]) == ("first", "spare")

        # The phone switches back too early, so its first peer sees it before it knows of the spare's turn.
        phone.up(files[first])
        first.start()
        is_served_by(first, first, spare)

        key = row(member)["wireguard"]
        first.ask_in_process("device", "remove", MESH, "phone")
        wait_for_value("the spare ends the tunnel", lambda: key in spare.wireguard_peers(), False, 20)
