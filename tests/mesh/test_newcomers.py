"""Newcomers whose keys draw the IPv4 numbers of members join a simulated mesh."""

import pytest

from actors.membership import repair_sessions
from actors.membership.state_transfer import INTERRUPTED_AFTER, OVERDUE_AFTER
from smeg import messages as m
from smeg.model.membership.initial_sync import InitialSync
from tests.mesh.addressed_mesh import AddressedMesh, join_at_once
from tests.mesh.worlds import codes, only_via

pytestmark = pytest.mark.slow


@pytest.mark.long
@pytest.mark.parametrize(
    ("members", "off", "newcomers"),
    [(45, 0, 5), (200, 180, 60)],
)
def test_no_member_loses_its_address_to_a_crowd_of_newcomers(members: int, off: int, newcomers: int) -> None:
    """A member that is off is the harder case, because it cannot say that it was earlier."""
    join_at_once(AddressedMesh(members, newcomers, off=off, lockstep=off > 0))


def test_newcomers_that_have_to_wait_long_for_their_documents_take_no_address_of_a_member(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(repair_sessions, "TOTAL_RESPONSE_RATE", 4000.0)
    monkeypatch.setattr(repair_sessions, "TOTAL_RESPONSE_BURST", 4000.0)
    world = AddressedMesh(45, 4, off=44)
    assert join_at_once(world) > INTERRUPTED_AFTER + OVERDUE_AFTER


@pytest.mark.parametrize("payloads", [0, 2])
@pytest.mark.long
def test_a_newcomer_gets_everything_although_its_peer_dies_halfway(
    payloads: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The token names no other peer if the newcomer gets some members. The first payload lists the numbers."""
    world = AddressedMesh(45, 1, heartbeat_interval=10.0)
    token, peer, (newcomer,) = world.begin(), world.members[0], world.newcomers
    send, sent = world.network.send, []

    def send_until_death(source: object, target: object, mesh: str, channel: m.Channel, payload: bytes) -> None:
        if source is peer.station and target is newcomer.station and channel is m.Channel.MEMBERSHIP:
            sent.append(payload)
            if len(sent) > payloads:
                world.runtime.at(world.runtime.time + 0.5, peer.crash)
                return
        send(source, target, mesh, channel, payload)

    monkeypatch.setattr(world.network, "send", send_until_death)
    newcomer.join(only_via(peer, token) if payloads == 2 else token)
    world.run(12.0)
    assert len(sent) > payloads
    assert newcomer.initial_sync is InitialSync.COMPLETE
    assert world.moved() == []
    assert len(newcomer.addresses) == 1
    assert world.agree(world.hosts[1:])
    assert "ipv4-changed" not in codes(newcomer)
