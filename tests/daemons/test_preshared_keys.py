"""Two daemons with real WireGuard that exchange pings: both ends of the tunnel have one preshared key, and no ping is
lost when it changes."""

from collections.abc import Iterator

import pytest

from tests.daemons.pings import Pings
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for

pytestmark = pytest.mark.slow

MESH = "home"
SOON = 60.0
"""Seconds to agree on a key: it takes about ten."""
HANDSHAKE = 150.0
"""Seconds until the next handshake: WireGuard makes one after two minutes."""


@pytest.fixture(scope="module")
def nodes() -> Iterator[list[Node]]:
    with make_world() as world:
        # Three of the tests' short intervals can pass while a daemon starts, and then its tunnel is removed.
        made = [Node(world.host(name), world.wireguard(), heartBeatInterval=None) for name in ("one", "two")]
        start_mesh(made, MESH)
        yield made


@pytest.fixture(scope="module")
def pings(nodes: list[Node]) -> Pings:
    one, two = nodes
    address = two.address(MESH)
    wait_for("they ping each other", lambda: one.pings(address), SOON)
    return Pings(one.host, address)


def key_of(node: Node) -> str:
    """The preshared key that WireGuard has."""
    (line,) = node.host.run(["wg", "show", "all", "preshared-keys"]).stdout.splitlines()
    return line.split()[-1]


def common_key(nodes: list[Node], *but: str) -> str | None:
    """The preshared key that both nodes have. None if they have different ones or none, or if it is one of `but`."""
    keys = {key_of(node) for node in nodes}
    return keys.pop() if len(keys) == 1 and not keys & {"(none)", *but} else None


def restart_for_another_key(nodes: list[Node]) -> None:
    """After a restart the daemons do not know how old their key is, so they agree on a new one."""
    wait_for("both have one key", lambda: common_key(nodes) is not None, SOON)
    first = key_of(nodes[0])
    for node in nodes:
        node.kill9()
        node.start()
    wait_for("both have another key", lambda: common_key(nodes, first) is not None, SOON)


def test_both_have_the_same_key_and_another_after_the_daemons_have_restarted(nodes: list[Node], pings: Pings) -> None:
    one, _ = nodes
    wait_for("members shows a key", lambda: one.members(MESH)["two"].get("preshared_key") == "agreed", SOON)
    assert "preshared key" in one.cli_in_process("why", "two").stdout
    restart_for_another_key(nodes)


@pytest.mark.long
@pytest.mark.alone
def test_no_ping_is_lost_when_the_key_changes_and_the_session_is_renewed(nodes: list[Node], pings: Pings) -> None:
    one, two = nodes
    restart_for_another_key(nodes)
    wait_for("one uses it", lambda: one.members(MESH)["two"].get("preshared_key") == "used", HANDSHAKE)
    wait_for("two uses it", lambda: two.members(MESH)["one"].get("preshared_key") == "used", 20)
    assert pings.unanswered() == []


@pytest.mark.long
def test_a_host_that_has_lost_the_key_is_reached_again_and_gets_another(nodes: list[Node], pings: Pings) -> None:
    one, two = nodes
    wait_for("both have one key", lambda: common_key(nodes) is not None, SOON)
    before, address = key_of(one), two.address(MESH)
    (interface,) = two.interfaces()
    two.kill9()
    two.host.run(["ip", "link", "delete", interface])
    two.start()
    wait_for("they ping each other", lambda: one.pings(address), 30)
    wait_for("both have another key", lambda: common_key(nodes, before) is not None, SOON)
