"""Two clients behind NATs begin to talk through relays, and move to a direct path.

Pings count from the first answer on. If the first handshake is lost, because a relay does not know a newcomer yet, the
tunnel is restarted after up to 1.5 s, and WireGuard drops the packets that have waited for it.
"""

from collections.abc import Iterator

import pytest

from tests.daemons.captures import Captures
from tests.daemons.clients import MESH, Clients
from tests.daemons.firewall_rules import NOTHING_FROM
from tests.daemons.pings import Pings
from tests.helpers.nodes import Node, make_world, wait_for, wait_for_value


@pytest.fixture
def mesh() -> Iterator[Clients]:
    with make_world() as world:
        yield Clients(world)


def path(node: Node, to: Node) -> str:
    return str(node.members(MESH)[to.name]["path"])


@pytest.mark.alone
@pytest.mark.parametrize("pinger", ["lower key", pytest.param("higher key", marks=pytest.mark.long)])
def test_relays_pass_on_what_they_cannot_read_until_a_direct_path_is_found_and_no_ping_is_lost(
    mesh: Clients, pinger: str
) -> None:
    """The client with the lower key asks for the direct path. If it also pings, it may have that path before any packet
    was relayed. So at first the NATs do not reach each other."""
    for nat, other in zip(mesh.nats, reversed(mesh.nats), strict=True):
        nat.router.run(["nft", NOTHING_FROM.format(other.outside)])
    one, two = sorted(mesh.clients, key=Node.key, reverse=pinger == "higher key")
    captures = Captures({node.name: node.host for node in mesh.peers})
    pings = Pings(one.host, mesh.addresses[two.name])
    pings.wait_for_answers(through="the relays")

    for nat in mesh.nats:
        nat.router.run(["nft", "delete table ip apart"])
    wait_for_value("both send directly", lambda: (path(one, two), path(two, one)), ("direct", "direct"), 40)
    pings.wait_for_answers(through="the direct path")
    # They agree on the key with messages that their relays pass on.
    wait_for(
        "they have a preshared key", lambda: one.members(MESH)[two.name].get("preshared_key") in ("agreed", "used"), 60
    )
    assert pings.unanswered() == []
    talked = {mesh.addresses[node.name] for node in mesh.clients}
    assert not [
        seen for node in mesh.peers for seen in captures.seen(node.name) if {seen.source, seen.destination} == talked
    ]
