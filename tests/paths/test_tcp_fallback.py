"""Nodes that UDP does not reach: a gossip connection carries one tunnel, and the member at its end relays to the
others."""

from itertools import combinations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from actors.gossip.edges.wireguard_over_tcp import RESPONDER_IDLE_TIMEOUT
from actors.wireguard_device.handshakes import HIGHER_KEY_WAIT
from actors.wireguard_device.probing.path_mtu import SMALL_PROBE
from actors.wireguard_device.probing.udp_tests import ANSWER_TIMEOUT
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.model.tunnels.interface import PeerStats, Quality
from smeg.model.tunnels.path_state import LOCALHOST, Agreement
from smeg.paths.endpoint_search import RETURN_GRACE
from tests.paths.cores import DELAY, KEYS, MESH, NODES, Cores, store_of

POLL_INTERVAL = 1.0
PORT = 1
"""The port on the local host that stands for any member."""


class Mesh(Cores):
    """UDP does not reach the `blocked` peers."""

    def __init__(self, blocked: set[NodeKey], seed: int = 0, nodes: int = len(NODES)) -> None:
        self.keys = KEYS[:nodes]
        self.blocked = blocked
        self.unaware: set[NodeKey] = set()
        """Members to which all tunnels seem to work, because they still receive packets or have nothing to send."""
        self._served: dict[tuple[NodeKey, NodeKey], float] = {}
        """Pairs of members: the first one has a socket for the second one until this time."""
        self._silent_since: dict[tuple[NodeKey, NodeKey], float] = {}
        super().__init__(NODES[:nodes], store_of(NODES[:nodes]), seed)

    def by_tcp(self, one: NodeKey, other: NodeKey) -> bool:
        return other in self.reports[one].by_tcp or one in self.reports[other].by_tcp

    def answers(self, one: NodeKey, other: NodeKey) -> bool:
        return self.by_tcp(one, other) or not {one, other} & self.blocked

    def run(self, seconds: float) -> None:
        end = self.now + seconds
        while self.now < end:
            for key in self.keys:
                self._poll(key)
            super().run(min(POLL_INTERVAL, end - self.now))

    def _poll(self, own: NodeKey) -> None:
        """Report what a device sees of its tunnels. All members have something to send."""
        stats, silent = {}, {}
        for key in self.keys:
            if key == own:
                continue
            if own in self.unaware or self.answers(own, key):
                self._silent_since.pop((own, key), None)
            else:
                silent[key] = m.Silence(self._silent_since.setdefault((own, key), self.now), ())
            endpoint = Endpoint(LOCALHOST, PORT) if self.by_tcp(own, key) else None
            stats[self.nodes[key].wireguard_key] = PeerStats(endpoint, 1.0, 0, 0)
        begun = dict.fromkeys(sorted(self.reports[own].by_tcp), PORT)
        self._served |= {
            (own, key): self.now + RESPONDER_IDLE_TIMEOUT for key in self.keys if own in self.reports[key].by_tcp
        }
        served = {key: PORT for key in self.keys if self._served.get((own, key), self.now) > self.now}
        restored = frozenset(key for key in begun if not {own, key} & self.blocked)
        since = min((silence.since for silence in silent.values()), default=0.0)
        # A node that has just started knows at once that UDP is blocked. Others know it after a timeout.
        udp_blocked = own in self.blocked - self.unaware and (not since or self.now >= since + ANSWER_TIMEOUT)
        self.send(own, m.TcpTunnels(MESH.id, begun, served))
        proven = frozenset(self.reports[own].hops.keys() - silent.keys())
        self.send(own, m.TunnelsPolled(MESH.id, silent, proven, udp_restored=restored, udp_blocked=udp_blocked))
        self.send(own, m.PeerStatsRead(MESH.id, stats))

    def arrives(self, one: NodeKey, other: NodeKey) -> bool:
        """Whether a packet arrives and is accepted."""
        there, back = self.reports[one].hops.get(other), self.reports[other].hops.get(one)
        if there is None or back is None:
            return there is back and self.answers(one, other)
        return there == back and self.answers(one, there) and self.answers(there, other)

    def apart(self) -> list[tuple[NodeKey, NodeKey]]:
        """Pairs of members between which packets are lost."""
        return [pair for pair in combinations(self.keys, 2) if not self.arrives(*pair)]

    def tunnels(self) -> int:
        return sum(len(report.by_tcp) for report in self.reports.values())


def test_one_tunnel_leads_a_node_without_udp_to_everybody_within_seconds() -> None:
    mesh = Mesh({KEYS[2]})
    mesh.run(8.0)
    assert mesh.apart() == []
    assert len(mesh.reports[KEYS[2]].by_tcp) == mesh.tunnels() == 1


def test_a_node_without_udp_asks_for_tcp_at_once() -> None:
    mesh = Mesh({KEYS[2]})
    mesh.run(2 * DELAY + 0.1)
    assert mesh.reports[KEYS[2]].by_tcp


@pytest.mark.parametrize(("hosts", "waits"), [({LOCALHOST}, True), ({LOCALHOST, "203.0.113.7"}, False)])
def test_a_node_that_has_joined_through_a_forwarded_port_first_waits_for_the_handshakes_of_the_others(
    hosts: set[str], waits: bool
) -> None:
    mesh = Mesh({KEYS[1]}, nodes=2)
    mesh.unaware = {KEYS[0]}
    mesh.send(KEYS[1], m.HostsReached(MESH.id, frozenset(hosts)))
    mesh.run(2 * HIGHER_KEY_WAIT)
    assert mesh.tunnels() == (0 if waits else 1)
    mesh.run(5.0)
    assert mesh.tunnels() == 1


def test_where_udp_gets_through_nobody_uses_tcp() -> None:
    mesh = Mesh(set())
    mesh.run(90.0)
    assert mesh.tunnels() == 0


@pytest.mark.long
@settings(max_examples=8, deadline=None)
@given(st.sets(st.sampled_from(KEYS), min_size=1), st.integers(0, 99))
def test_however_many_are_without_udp_all_reach_each_other_and_return_to_it(blocked: set[NodeKey], seed: int) -> None:
    mesh = Mesh(blocked, seed)
    mesh.run(120.0)
    assert mesh.apart() == []
    mesh.blocked = set()
    mesh.run(120.0)
    assert mesh.tunnels() == 0
    assert not any(report.hops for report in mesh.reports.values())


@pytest.mark.slow
@settings(max_examples=8, deadline=None)
@given(st.integers(2, len(KEYS)), st.integers(0, 99))
def test_a_node_that_loses_udp_again_is_reached_despite_old_sockets(nodes: int, seed: int) -> None:
    key = KEYS[1]
    mesh = Mesh({key}, seed, nodes)
    # A firewall drops the packets that this node sends. So the others notice it, and start tunnels over TCP.
    mesh.unaware = {key}
    mesh.run(30.0)
    assert any(key in report.by_tcp for report in mesh.reports.values())
    mesh.blocked = set()
    mesh.run(60.0)
    assert mesh.tunnels() == 0
    # Now a firewall drops the packets that are sent to it.
    mesh.blocked, mesh.unaware = {key}, {*mesh.keys} - {key}
    mesh.run(30.0)
    assert mesh.apart() == []


@pytest.mark.parametrize("keys", [KEYS[:2], KEYS[1::-1]], ids=["the lower key is first", "the higher key is first"])
def test_an_end_that_has_just_agreed_to_tcp_does_not_ask_for_it_itself(keys: list[NodeKey]) -> None:
    """Both ends find within milliseconds that only small packets pass. A second request would end the first tunnel."""
    first, second = keys
    mesh = Cores(NODES[:2], store_of(NODES[:2]), seed=0)
    for own, other in ((first, second), (second, first)):
        mesh.send(own, m.PathsMeasured(MESH.id, {other: Quality(0.001, 0.0, SMALL_PROBE)}))
        mesh.run(3 * DELAY)
    assert (mesh.reports[first].by_tcp, mesh.reports[second].by_tcp) == ({second}, set())


def test_the_end_that_has_agreed_serves_tcp_until_its_socket_is_closed() -> None:
    nas, server = KEYS[:2]
    mesh = Cores(NODES[:2], store_of(NODES[:2]), seed=0)
    mesh.send(nas, m.PathsMeasured(MESH.id, {server: Quality(0.001, 0.0, SMALL_PROBE)}))
    mesh.run(3 * DELAY)
    mesh.send(server, m.TcpTunnels(MESH.id, {}, {nas: PORT}))
    mesh.run(60.0)
    assert mesh.reports[server].agreements == {nas: Agreement(is_udp_mtu_low=True, accepts_tcp=True)}
    mesh.send(server, m.TcpTunnels(MESH.id))
    assert mesh.reports[server].agreements == {}


def members_with(record: OwnRecord) -> m.MembersChanged:
    """Two members, of which the second has published this record."""
    store = store_of(NODES[:2])
    store.take([NODES[1].record(100, record).raw])
    return m.MembersChanged(MESH.id, store.members)


def test_tcp_is_begun_by_the_end_that_can_find_out_when_large_packets_get_through_again() -> None:
    server, nas = KEYS[:2]
    mesh = Cores(NODES[:2], store_of(NODES[:2]), seed=0)
    mesh.send_all(members_with(OwnRecord("nas", diallable=False)))
    for own, other in ((server, nas), (nas, server)):
        mesh.send(own, m.PathsMeasured(MESH.id, {other: Quality(0.001, 0.0, SMALL_PROBE)}))
        mesh.run(3 * DELAY)
    assert (mesh.reports[server].by_tcp, mesh.reports[nas].by_tcp) == (set(), {server})


@pytest.mark.parametrize(
    "news",
    [
        [m.SleptOrMoved(has_slept=False, has_moved=True)],
        [m.LinkRestored(MESH.id, KEYS[1])],
        [m.LivenessChanged(MESH.id, None, frozenset(dead)) for dead in (KEYS[1:2], ())],
        [members_with(OwnRecord("moved", wireguard=(Endpoint("198.51.100.9", 51820),)))],
    ],
    ids=["this host moves", "the connection is back", "the member is back", "the member moves"],
)
def test_at_a_new_address_udp_gets_a_moment_and_then_tcp_is_asked_for_whatever_failed_before(
    news: list[object],
) -> None:
    own, other = KEYS[:2]
    mesh = Cores(NODES[:2], store_of(NODES[:2]), seed=0)
    mesh.dead = frozenset({other})
    mesh.send(own, m.TunnelsPolled(MESH.id, {other: m.Silence(0.0, ())}, udp_blocked=True))
    mesh.run(400.0)
    mesh.dead = frozenset()
    mesh.run(1.0)
    assert not mesh.reports[own].by_tcp
    for message in news:
        mesh.send(own, message)
    mesh.run(RETURN_GRACE - DELAY)
    assert not mesh.reports[own].by_tcp
    mesh.run(4 * DELAY)
    assert mesh.reports[own].by_tcp == {other}


def test_the_delay_of_a_former_member_is_dropped() -> None:
    own, other = KEYS[:2]
    mesh = Cores(NODES[:2], store_of(NODES[:2]), seed=0)
    fallback = mesh.cores[own]._tcp
    fallback._delays = {other: 5.0, KEYS[2]: 5.0}
    mesh.send(own, m.TunnelsPolled(MESH.id, {}))
    assert fallback._delays == {other: 5.0}
