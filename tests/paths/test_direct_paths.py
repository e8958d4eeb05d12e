"""Tunnels between members that cannot be dialled: either both ends use a direct tunnel, or neither does."""

import pytest

from actors.paths.direct_paths import IDLE_TIMEOUT
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint, on_local_networks
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.model.tunnels.interface import PeerStats
from tests.helpers.builders import NodeStore, grant
from tests.paths import cores
from tests.paths.cores import MESH, Cores

PEERS = [MESH.founder(f"peer-{number}") for number in range(3)]
CLIENTS = [MESH.founder(f"client-{number}", given=grant(Role.CLIENT)) for number in range(2)]
NODES = {node.key: node for node in (*PEERS, *CLIENTS)}
ONE, TWO = sorted(node.key for node in CLIENTS)
DIRECTIONS = [(ONE, TWO), (TWO, ONE)]
OUTSIDE = {key: Endpoint(f"198.51.100.{number}", 51820) for number, key in enumerate(NODES)}
INSIDE = Endpoint("192.168.1.2", 51820)
POLL = m.PeerStatsRead(MESH.id, {node.wireguard_key: PeerStats(OUTSIDE[key], 1.0, 1, 1) for key, node in NODES.items()})


class Mesh(Cores):
    """A direct path works as soon as both ends try the endpoint at which the other is seen from outside, if their NATs
    are `passable`."""

    def __init__(self, passable: bool = True, neighbours: bool = False) -> None:
        """`neighbours`: the clients are in one network, where they can connect to each other."""
        self.passable = passable
        self._ledger = NodeStore(MESH.id)
        for node in NODES.values():
            gossip = (Endpoint(INSIDE.host, 51800),) if neighbours and node in CLIENTS else ()
            self._ledger.take([*node.certificates, node.record(1, OwnRecord(node.label, gossip)).raw])
        super().__init__(NODES.values(), self._ledger, seed=1)

    def restart(self, key: NodeKey, other: NodeKey) -> None:
        """Start another daemon, whose interface shows a direct path to the other client."""
        inherited = m.PathsInherited(MESH.id, {other: other}, {other: (OUTSIDE[other],)})
        self.now += 2.0
        self.start(key)
        self.send(key, inherited)
        self.send(key, m.MembersChanged(MESH.id, self._ledger.members))

    def rekey(self, key: NodeKey) -> None:
        """Replace the WireGuard key of a node. Its daemon has restarted its part in the mesh."""
        node = MESH.rekeyed(NODES[key])
        self._ledger.take([*node.certificates, node.record(2, OwnRecord(node.label)).raw])
        self.start(key)
        self.send_all(m.MembersChanged(MESH.id, self._ledger.members))

    def end(self, key: NodeKey) -> None:
        """Remove the interface of a node. After that, it sends nothing more."""
        for message in self.cores[key].end():
            self.emitted(key, message)
        self.start(key)

    def emitted(self, key: NodeKey, message: object) -> None:
        super().emitted(key, message)
        if isinstance(message, m.PeerStatsNeeded):
            self.send_later(0.2, key, POLL)
        elif isinstance(message, m.PathsChanged) and self.passable and all(self._probes(*each) for each in DIRECTIONS):
            for one, other in DIRECTIONS:
                self.send_later(0.05, one, m.TunnelsPolled(MESH.id, {}, frozenset({other})))

    def _probes(self, one: NodeKey, other: NodeKey) -> bool:
        return bool({OUTSIDE[other], INSIDE} & {*self.reports[one].dialled.get(other, ())})

    def talk(self, seconds: float, both: bool = True) -> None:
        """The two clients exchange packets for this long. Without `both`, only the first one reports it."""
        end = self.now + seconds
        while self.now < end:
            for key, other in DIRECTIONS if both else DIRECTIONS[:1]:
                self.send(key, m.TunnelsUsed(MESH.id, frozenset({other}), (INSIDE,)))
            self.run(1.5)

    def hops(self) -> tuple[NodeKey | None, NodeKey | None]:
        return self.reports[ONE].hops.get(TWO), self.reports[TWO].hops.get(ONE)


@pytest.mark.parametrize("both", [True, False])
def test_two_clients_that_talk_get_a_direct_path_and_leave_it_when_it_is_idle(both: bool) -> None:
    mesh = Mesh()
    mesh.talk(3.0, both)
    assert mesh.hops() == (TWO, ONE)
    before = mesh.messages
    mesh.talk(60.0)
    assert mesh.messages == before
    mesh.run(IDLE_TIMEOUT + 5.0)
    assert mesh.hops() == (None, None)
    assert not any(report.dialled for report in mesh.reports.values())


def test_only_a_lasting_flow_asks_lagging_relays_for_a_direct_path() -> None:
    mesh = Mesh()
    mesh.send_all(m.PeerLagChanged(MESH.id, 2))
    mesh.talk(7.0)
    assert mesh.messages == 0
    mesh.talk(4.0)
    assert mesh.hops() == (TWO, ONE)


@pytest.mark.parametrize("living", range(len(PEERS)))
def test_neighbours_find_each_other_without_a_relay(living: int) -> None:
    """All peers are dead, or only the relay is, and nobody has noticed it yet."""
    mesh = Mesh(neighbours=True)
    mesh.kill(*(peer.key for peer in PEERS[living:]))
    mesh.dead |= {peer.key for peer in PEERS}
    mesh.send(TWO, m.TunnelsUsed(MESH.id, frozenset(), (INSIDE,)))
    mesh.talk(3.0, both=False)
    assert mesh.hops() == (TWO, ONE)


def test_a_tunnel_outlives_a_rumour_that_its_other_end_is_dead() -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.send(ONE, m.LivenessChanged(MESH.id, None, frozenset({TWO})))
    mesh.talk(60.0)
    assert mesh.hops() == (TWO, ONE)


def test_a_tunnel_that_falls_silent_is_left_by_both_ends_at_once() -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.send(ONE, m.TunnelsPolled(MESH.id, {TWO: m.Silence(mesh.now, ())}))
    mesh.run(0.5)
    assert mesh.hops() == (None, None)


@pytest.mark.parametrize(("own", "other"), DIRECTIONS)
def test_a_path_with_another_source_address_is_left_and_punched_again_without_a_backoff(own, other) -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.send(own, m.SourcesChanged(MESH.id, frozenset({PEERS[0].key})))
    assert mesh.hops() == (TWO, ONE)
    mesh.send(own, m.SourcesChanged(MESH.id, frozenset({other})))
    mesh.run(0.1)
    assert mesh.hops() == (None, None)
    mesh.talk(3.0)
    assert mesh.hops() == (TWO, ONE)


@pytest.mark.parametrize(("own", "other"), DIRECTIONS)
def test_traffic_right_after_a_move_does_not_have_the_former_endpoint_probed(own, other) -> None:
    mesh, moved_to = Mesh(), Endpoint("203.0.113.9", 51820)
    mesh.talk(3.0)
    mesh.passable = False
    mesh.send(ONE, m.TunnelsPolled(MESH.id, {}))
    mesh.send(own, m.SourcesChanged(MESH.id, frozenset({other})))
    mesh.run(0.1)
    mesh.send(ONE, m.TunnelsUsed(MESH.id, frozenset({TWO}), (INSIDE,)))
    mesh.run(0.3)

    # Only now do the relays see the new endpoint.
    mesh.send_all(m.PeerStatsRead(MESH.id, {**POLL.stats, NODES[own].wireguard_key: PeerStats(moved_to, 1.0, 1, 1)}))
    mesh.talk(3.0)
    assert moved_to in mesh.reports[other].dialled[own]


def test_a_relay_passes_on_the_endpoint_that_it_has_read_for_relaying_since_its_last_poll() -> None:
    mesh, moved_to = Mesh(passable=False), Endpoint("203.0.113.9", 51820)
    tunnels = {**POLL.stats, NODES[ONE].wireguard_key: PeerStats(moved_to, 1.0, 1, 1)}
    for peer in PEERS:
        mesh.send(peer.key, POLL)
        mesh.send(peer.key, m.EndpointsRead(MESH.id, tunnels, frozenset(), at=mesh.now))
    mesh.talk(1.0)
    assert moved_to in mesh.reports[TWO].dialled[ONE]


@pytest.mark.parametrize(("own", "other"), DIRECTIONS)
def test_a_restart_costs_no_tunnel_and_no_message(own: NodeKey, other: NodeKey) -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    before = mesh.messages
    mesh.restart(own, other)
    assert mesh.hops() == (TWO, ONE)
    mesh.talk(60.0)
    assert (mesh.hops(), mesh.messages) == ((TWO, ONE), before)
    mesh.run(IDLE_TIMEOUT + 5.0)
    assert mesh.hops() == (None, None)


@pytest.mark.parametrize("ended", [0, 1])
def test_a_node_that_removes_its_interface_ends_its_direct_paths(ended: int) -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.end((ONE, TWO)[ended])
    mesh.run(0.5)
    assert mesh.hops()[1 - ended] is None


@pytest.mark.slow_variations
@pytest.mark.parametrize("key", [ONE, TWO])
def test_a_node_that_leaves_at_any_step_of_an_agreement_ends_without_a_message(key: NodeKey) -> None:
    others = cores.store_of(node for node in NODES.values() if node.key != key).members
    for step in range(25):
        mesh = Mesh()
        mesh.send(ONE, m.TunnelsUsed(MESH.id, frozenset({TWO}), (INSIDE,)))
        mesh.run(step * cores.DELAY)
        mesh.send(key, m.MembersChanged(MESH.id, others))
        mesh.run(1.0)
        assert mesh.cores[key].end() == []


@pytest.mark.parametrize("key", [ONE, TWO])
def test_a_member_with_a_new_key_is_relayed_until_there_is_a_new_direct_path(key: NodeKey) -> None:
    mesh = Mesh()
    mesh.talk(3.0)
    mesh.rekey(key)
    assert mesh.hops() == (None, None)
    mesh.talk(3.0)
    assert mesh.hops() == (TWO, ONE)


@pytest.mark.slow
def test_nats_that_let_nothing_through_are_tried_less_and_less_often() -> None:
    mesh = Mesh(passable=False)
    mesh.talk(3600.0)
    assert mesh.hops() == (None, None)
    assert mesh.messages < 120


PUBLIC, SERVER_AT_HOME = Endpoint("home.example.org", 51820), Endpoint("192.168.1.9", 51820)
PUBLIC_IPV6 = Endpoint("2001:db8::7", 51820)


@pytest.mark.parametrize(
    ("published", "reached_at", "is_probed"),
    [
        ([(PUBLIC, SERVER_AT_HOME)], [SERVER_AT_HOME], False),
        # The router forwards another port.
        ([(Endpoint(PUBLIC.host, 443), SERVER_AT_HOME)], [SERVER_AT_HOME], True),
        # The client is in another network that has the same addresses as its home.
        ([(PUBLIC, SERVER_AT_HOME)], [Endpoint("203.0.113.1", 51820)], True),
        # A peer outside can tell the other client which port the router has chosen.
        ([(PUBLIC, SERVER_AT_HOME), (OUTSIDE[PEERS[1].key],)], [SERVER_AT_HOME, OUTSIDE[PEERS[1].key]], True),
    ],
)
def test_a_client_beside_the_only_server_sends_no_probes_from_the_port_that_their_router_forwards(
    published: list[tuple[Endpoint, ...]], reached_at: list[Endpoint], is_probed: bool
) -> None:
    peers, store = PEERS[: len(published)], NodeStore(MESH.id)
    for node, endpoints in [*zip(peers, published, strict=True), *((client, ()) for client in CLIENTS)]:
        store.take([*node.certificates, node.record(1, OwnRecord(node.label, wireguard=endpoints)).raw])
    mesh = Cores([*peers, *CLIENTS], store, seed=1)
    mesh.send_all(POLL)
    tunnels = {peer.wireguard_key: PeerStats(at, 1.0, 1, 1) for peer, at in zip(peers, reached_at, strict=True)}
    mesh.send(ONE, m.PeerStatsRead(MESH.id, tunnels))
    mesh.send(TWO, m.TunnelsUsed(MESH.id, frozenset({ONE}), (PUBLIC_IPV6,)))
    mesh.send(ONE, m.TunnelsUsed(MESH.id, frozenset({TWO}), (INSIDE,)))
    mesh.run(1.0)
    assert set(mesh.reports[ONE].dialled[TWO]) == {PUBLIC_IPV6, *([OUTSIDE[TWO]] if is_probed else [])}


def test_an_end_without_endpoints_to_probe_switches_together_with_the_other_end() -> None:
    """The router forwards the port to the server, so only the other end can open the path."""
    server, store = PEERS[0], NodeStore(MESH.id)
    for node, endpoints in [(server, (PUBLIC, SERVER_AT_HOME)), *((client, ()) for client in CLIENTS)]:
        store.take([*node.certificates, node.record(1, OwnRecord(node.label, wireguard=endpoints)).raw])
    mesh = Cores([server, *CLIENTS], store, seed=1)
    mesh.send_all(POLL)
    mesh.send(ONE, m.PeerStatsRead(MESH.id, {server.wireguard_key: PeerStats(SERVER_AT_HOME, 1.0, 1, 1)}))
    mesh.send(ONE, m.TunnelsUsed(MESH.id, frozenset({TWO}), (INSIDE,)))
    mesh.run(1.0)
    assert not mesh.reports[ONE].dialled.get(TWO)
    mesh.send(ONE, m.TunnelsPolled(MESH.id, {}, frozenset({TWO})))
    mesh.run(1.0)
    assert (mesh.reports[TWO].hops.get(ONE), mesh.reports[ONE].hops.get(TWO)) == (ONE, TWO)


@pytest.mark.parametrize(("host", "is_local"), [("fd00::2", True), ("fd00:0:0:1::2", True), ("fd00:0:1::1", False)])
def test_the_zeros_that_an_address_omits_count_for_its_network(host: str, is_local: bool) -> None:
    assert bool(on_local_networks([Endpoint(host, 51820)], [Endpoint("fd00::1", 51820)])) == is_local


def test_similar_host_names_do_not_suggest_a_common_lan():
    here, there = Endpoint("vpn.example.co.uk", 1), Endpoint("vpn.example.co.jp", 1)
    assert on_local_networks([here, there], [here]) == [here]
