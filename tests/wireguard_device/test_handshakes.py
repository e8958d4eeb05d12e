"""The tunnels in which WireGuard would not find the planned path by itself."""

from collections.abc import Callable, Iterable

import pytest

from actors.wireguard_device.drift import drifted_to_relay, former_keys_at_stale_relays
from actors.wireguard_device.handshakes import HandshakeStarter, sessions_unknown_to_relays
from actors.wireguard_device.interface import Interface, Stats
from actors.wireguard_device.interface_planner import InterfacePlanner
from scenarios.simulated.fakes import LiteralUnderlay
from smeg import messages as m
from smeg.documents.certificates import FormerKey
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, Secret
from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.model.membership.members import Members
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import InterfaceSpec, PeerStats, WgPeer
from smeg.paths.endpoint_search import EndpointSearches
from smeg.paths.view import View
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import WALL
from tests.paths.sample_members import MESH, NOBODY, clients, everybody, peers, view_of

CLIENT = clients()[0]
FORMER, NEW, PEER = peers()[:3]


def wireguard(key: NodeKey) -> bytes:
    return everybody()[key].certified.wireguard


def endpoint(key: NodeKey) -> Endpoint:
    return everybody()[key].direct_endpoints[0]


def restarted(at: Endpoint | None, before: dict[NodeKey, NodeKey]) -> list[bytes]:
    """The tunnels to restart when `NEW` becomes the relay of a member whose last packets came from `at`."""
    seen = {wireguard(key): PeerStats(endpoint(key), 1.0, 0, 0) for key in peers()}
    return sessions_unknown_to_relays(
        everybody(), before, {CLIENT: NEW}, {**seen, wireguard(CLIENT): PeerStats(at, 1.0, 0, 0)}
    )


def test_a_tunnel_that_still_uses_the_former_relay_is_restarted() -> None:
    assert restarted(endpoint(FORMER), {CLIENT: FORMER}) == [wireguard(CLIENT)]


def test_a_tunnel_that_was_direct_is_restarted_through_its_first_relay() -> None:
    assert restarted(Endpoint("198.51.100.1", 4000), {}) == [wireguard(CLIENT)]


def test_a_tunnel_that_has_roamed_to_a_direct_path_is_restarted_through_its_new_relay() -> None:
    assert restarted(Endpoint("198.51.100.1", 4000), {CLIENT: FORMER}) == [wireguard(CLIENT)]


def test_a_tunnel_is_restarted_if_its_new_relay_was_reached_through_the_former_one() -> None:
    seen = dict.fromkeys(map(wireguard, (CLIENT, NEW)), PeerStats(endpoint(FORMER), 1.0, 0, 0))
    before = {CLIENT: FORMER, NEW: FORMER}
    assert sessions_unknown_to_relays(everybody(), before, {CLIENT: NEW}, seen) == [wireguard(CLIENT)]


def test_a_tunnel_stays_if_its_relay_does_or_the_other_end_has_moved_first() -> None:
    assert restarted(endpoint(NEW), {CLIENT: NEW}) == []
    assert restarted(endpoint(NEW), {CLIENT: FORMER}) == []


def with_relay(relay: NodeKey) -> Members:
    client = everybody()[CLIENT]
    return everybody().change({CLIENT: replace(client, record=replace(client.record, via=(relay,)))})


def starter_of_new(read_stats: Callable[[], Stats]) -> tuple[HandshakeStarter, Interface, InterfacePlanner]:
    """The parts of the peer `NEW`, which knows no members yet."""
    planner = InterfacePlanner(replace(view_of(NEW), members=Members()), LiteralUnderlay(), lambda: WALL)
    backend = DryRunBackend()
    backend.handshakes = read_stats

    def open_backend(spec: InterfaceSpec) -> DryRunBackend:
        backend.open(spec)
        return backend

    interface = Interface(InterfaceSpec("test", Secret(bytes(range(32))), 51820, 1420), open_backend, (51820,))
    interface.open()
    margin = TimeoutMargin[bytes]()
    starter = HandshakeStarter(interface, planner, EndpointSearches(interface.public_key, margin), margin)
    return starter, interface, planner


@pytest.mark.parametrize(("member", "expected"), [(CLIENT, 0), (PEER, 1)], ids=["client", "peer"])
def test_the_counters_of_all_tunnels_are_read_only_for_one_that_can_be_dialled(member: NodeKey, expected: int) -> None:
    reads = []
    starter, interface, planner = starter_of_new(lambda: reads.append(1) or {})
    planner.handle(m.MembersChanged(MESH.id, with_relay(NEW)))
    interface.apply(planner.update_plan(0.0))
    interface.public_key = b"\xff" * 32  # The end with the higher key looks for a handshake before it starts one.
    starter.plan_applied([wireguard(member)], wait=1.0, now=0.0)
    assert starter.act(Schedule(10.0)) == [wireguard(member)]
    assert len(reads) == expected


def is_reset_by_new_relay(tunnel: PeerStats) -> bool:
    """Whether a peer resets this tunnel when it learns that it has become the relay of `CLIENT`."""
    key = wireguard(CLIENT)
    starter, interface, planner = starter_of_new(lambda: {key: tunnel})
    planner.handle(m.MembersChanged(MESH.id, with_relay(FORMER)))
    interface.apply(planner.update_plan(0.0))
    before = dict(planner.relayed)
    assert interface.planned[key].endpoint == endpoint(FORMER)

    planner.handle(m.MembersChanged(MESH.id, with_relay(NEW)))
    plan = planner.update_plan(1.0)
    starter.change_relays(before, plan.peers, 1.0)
    _, added = interface.apply(plan)
    return key in added


def test_a_new_relay_keeps_the_handshake_of_a_client_that_has_moved_first() -> None:
    """The relay has responded, so the client has a session. The relay has none until the client's next packet."""
    assert not is_reset_by_new_relay(PeerStats(Endpoint("198.51.100.1", 4000), None, 148, 92))


def test_a_new_relay_drops_its_unanswered_handshake_through_the_former_one() -> None:
    assert is_reset_by_new_relay(PeerStats(endpoint(FORMER), None, 0, 148))


def stray(at: Endpoint | None, own: NodeKey = CLIENT, relayed: Iterable[NodeKey] = ()) -> dict[bytes, Endpoint]:
    """The stray answers of a node with a tunnel to `PEER`, whose last packets came from the endpoint `at`."""
    peer = WgPeer(wireguard(PEER), (), endpoint(PEER), 25)
    view = View(MESH.id, own, everybody(), NOBODY, (), 51820, 1420, 25)
    return drifted_to_relay(view, relayed, {wireguard(PEER): PeerStats(at, 1.0, 0, 0)}, {wireguard(PEER): peer})


def test_a_tunnel_in_which_the_last_packets_came_through_a_relay_is_found() -> None:
    assert stray(endpoint(FORMER)) == {wireguard(PEER): endpoint(PEER)}


def test_a_member_that_uses_its_own_endpoint_or_a_new_one_is_answered_there() -> None:
    for at in (None, endpoint(PEER), Endpoint("198.51.100.1", 4000)):
        assert stray(at) == {}


def test_tunnels_that_are_to_use_a_relay_and_those_of_peers_stay_as_they_are() -> None:
    assert stray(endpoint(FORMER), relayed=[PEER]) == {}
    assert stray(endpoint(FORMER), own=NEW) == {}


FORMER_KEY, FORMER_PORT = bytes(range(32)), Endpoint("192.0.2.1", 51819)


def stray_former_key(at: Endpoint, present_at: Endpoint, planned: Endpoint | None = FORMER_PORT) -> list[Endpoint]:
    """The corrections of a node that reaches the former key of `PEER` at one endpoint, and its present key at
    another."""
    member = everybody()[PEER]
    member = replace(member, certified=replace(member.certified, former=FormerKey(FORMER_KEY, FORMER_PORT.port, 1)))
    members = Members.of({**everybody(), PEER: member})
    view = View(MESH.id, FORMER, members, NOBODY, (), 51820, 1420, 25, rekeyed=frozenset([PEER]))
    used = {FORMER_KEY: at, wireguard(PEER): present_at, wireguard(NEW): endpoint(NEW)}
    stats = {key: PeerStats(each, 1.0, 0, 0) for key, each in used.items()}
    return list(former_keys_at_stale_relays(view, stats, {FORMER_KEY: WgPeer(FORMER_KEY, (), planned)}).values())


def test_a_former_key_leaves_a_relay_only_if_the_present_key_does_not_use_that_relay() -> None:
    assert stray_former_key(endpoint(NEW), present_at=endpoint(PEER)) == [FORMER_PORT]
    assert stray_former_key(endpoint(NEW), present_at=endpoint(NEW)) == []


def test_a_former_key_stays_at_an_endpoint_of_its_own_and_where_no_other_is_known() -> None:
    for at in (FORMER_PORT, Endpoint("198.51.100.1", 4000)):
        assert stray_former_key(at, present_at=endpoint(PEER)) == []
    assert stray_former_key(endpoint(NEW), present_at=endpoint(PEER), planned=None) == []
