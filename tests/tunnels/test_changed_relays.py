"""When another relay passes on the packets of a tunnel, the tunnel is made again, unless the other end is ahead."""

from __future__ import annotations

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.device import PeerStats
from smeg.tunnels.repairs import unknown_to_relays
from tests.device.test_relays import clients, everybody, peers

MEMBER, (FORMER, NEW) = clients()[0], peers()[:2]
WIREGUARD = everybody()[MEMBER].certified.wireguard


def place(key: NodeKey) -> Endpoint:
    return everybody()[key].direct_endpoints[0]


def found(at: Endpoint | None, before: dict[NodeKey, NodeKey]) -> list[bytes]:
    """The tunnels to make again when `NEW` becomes the relay of a member whose last packets came from `at`."""
    seen = {everybody()[key].certified.wireguard: PeerStats(place(key), 1.0, 0, 0) for key in peers()}
    return unknown_to_relays(everybody(), before, {MEMBER: NEW}, {**seen, WIREGUARD: PeerStats(at, 1.0, 0, 0)})


def test_a_tunnel_that_still_uses_the_former_relay_is_made_again() -> None:
    assert found(place(FORMER), {MEMBER: FORMER}) == [WIREGUARD]


def test_a_tunnel_that_was_direct_is_made_again_by_way_of_its_first_relay() -> None:
    assert found(Endpoint("198.51.100.1", 4000), {}) == [WIREGUARD]


def test_a_tunnel_stays_if_its_relay_does_or_the_other_end_has_moved_first() -> None:
    assert found(place(NEW), {MEMBER: NEW}) == []
    assert found(place(NEW), {MEMBER: FORMER}) == []
    assert found(Endpoint("198.51.100.1", 4000), {MEMBER: FORMER}) == []
