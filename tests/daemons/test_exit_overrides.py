"""Commands about exits have taken effect when they are answered, also several at once, or after a new key."""

from functools import partial

import pytest

from scenarios.real.hosts import World
from smeg.model.host_setup.nft_text import KILL_SWITCH_CHAIN
from tests.helpers.nodes import Node, all_at_once, start_mesh

pytestmark = pytest.mark.slow


def tables(node: Node) -> str:
    return str(node.host.run(["nft", "list", "ruleset"]).stdout)


@pytest.fixture(scope="module")
def node(world: World) -> Node:
    made = Node(world.host("one"), world.wireguard())
    start_mesh([made], "home")
    return made


def test_an_offer_holds_at_once_while_the_interface_of_a_former_key_exists(node: Node) -> None:
    node.cli("rotate-key", "home")
    node.cli("exit", "offer")
    assert len(node.interfaces()) == 2
    assert "masquerade" in node.host.run(["nft", "list", "ruleset"]).stdout
    node.call("exit", offer=False)


def test_simultaneous_commands_are_all_answered_and_the_last_one_holds(node: Node) -> None:
    all_at_once(partial(node.call, "exit", use=True, node="", or_direct=number % 3 == 0) for number in range(8))
    node.call("exit", use=False)
    assert KILL_SWITCH_CHAIN not in tables(node)
    # This change makes the daemon check the host again.
    node.host.run(["nft", "add", "table", "inet", "other"])
    node.call("exit", offer=True)
    assert KILL_SWITCH_CHAIN not in tables(node)
