"""A client answers a member directly as soon as there is a direct tunnel, even if the last packets came through a
relay."""

from __future__ import annotations

from collections.abc import Iterable

from smeg.device.desired_state import View
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.device import PeerStats, WgPeer
from smeg.tunnels.repairs import answered_through_relay
from tests.device.test_relays import MESH, NOBODY, clients, everybody, peers

MEMBER, RELAY, ANOTHER = (everybody()[key] for key in peers()[:3])
OWN, WIREGUARD = clients()[0], MEMBER.certified.wireguard


def found(at: Endpoint | None, own: NodeKey = OWN, relayed: Iterable[NodeKey] = ()) -> dict[bytes, Endpoint]:
    """The stray answers of a node with a tunnel to `MEMBER`, whose last packets came from the endpoint `at`."""
    peer = WgPeer(WIREGUARD, (), MEMBER.direct_endpoints[0], 25)
    view = View(MESH.id, own, everybody(), NOBODY, (), 51820, 1420, 25)
    return answered_through_relay(view, relayed, {WIREGUARD: PeerStats(at, 1.0, 0, 0)}, {WIREGUARD: peer})


def test_a_tunnel_in_which_the_last_packets_came_through_a_relay_is_found() -> None:
    assert found(RELAY.direct_endpoints[0]) == {WIREGUARD: MEMBER.direct_endpoints[0]}


def test_a_member_that_uses_its_own_endpoint_or_a_new_one_is_answered_there() -> None:
    for at in (None, MEMBER.direct_endpoints[0], Endpoint("198.51.100.1", 4000)):
        assert found(at) == {}


def test_tunnels_that_are_to_use_a_relay_and_those_of_peers_stay_as_they_are() -> None:
    assert found(RELAY.direct_endpoints[0], relayed=[MEMBER.key]) == {}
    assert found(RELAY.direct_endpoints[0], own=ANOTHER.key) == {}
