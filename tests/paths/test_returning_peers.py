"""The tunnel to a peer that reboots falls silent. That is no reason for a detour or for TCP, unless it stays silent
when the daemon of that peer is back. The same holds for an outage of this node's own link."""

import pytest

from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.paths.endpoint_search import RETURN_GRACE
from tests.paths.cores import KEYS, MESH, NODES, Cores, store_of

OWN, REBOOTING = KEYS[:2]


def report_down(cores: Cores, *down: NodeKey) -> None:
    cores.send(OWN, m.LivenessChanged(MESH.id, None, frozenset(), frozenset(down)))


def after_a_reboot(peers: int) -> Cores:
    """The daemon has been back for almost the time that it has for a handshake. With no third peer to test UDP with,
    UDP counts as blocked."""
    cores = Cores(NODES[:peers], store_of(NODES[:peers]), 1)
    report_down(cores, REBOOTING)
    cores.send(OWN, m.TunnelsPolled(MESH.id, {REBOOTING: m.Silence(0.0, ())}, udp_blocked=peers == 2))
    cores.run(20)
    report_down(cores)
    cores.run(RETURN_GRACE - 0.1)
    assert cores.messages == 0
    return cores


def test_no_other_path_is_asked_for_if_the_tunnel_answers_again() -> None:
    for peers in (2, 3):
        cores = after_a_reboot(peers)
        cores.send(OWN, m.TunnelsPolled(MESH.id, {}))
        cores.run(20)
        assert cores.messages == 0


def test_a_tunnel_that_stays_silent_takes_tcp_if_there_is_no_third_peer() -> None:
    cores = after_a_reboot(2)
    cores.run(1)
    assert cores.reports[OWN].by_tcp == {REBOOTING}


def test_a_tunnel_that_stays_silent_takes_a_detour() -> None:
    cores = after_a_reboot(3)
    cores.run(1)
    assert cores.reports[OWN].hops == {REBOOTING: KEYS[2]}


def test_a_peer_gives_up_its_choice_of_tcp_when_it_learns_that_the_other_end_cannot_be_dialled() -> None:
    """Its tests of UDP would never arrive there, so the tunnel would stay on TCP."""
    cores, store = after_a_reboot(2), store_of(NODES[:2])
    cores.run(1)
    cores.send(OWN, m.TunnelsPolled(MESH.id, {}))
    assert cores.reports[OWN].by_tcp == {REBOOTING}
    behind_nat = (Endpoint("192.168.7.2", 51820),)
    store.take([NODES[1].record(2, OwnRecord("bridge", behind_nat, behind_nat, diallable=False)).raw])
    cores.send(OWN, m.MembersChanged(MESH.id, store.members))
    assert not cores.reports[OWN].by_tcp


def after_its_own_outage(seconds: float) -> Cores:
    """No peer has answered this node for so long, nor got its requests. Now the first tunnel answers again."""
    cores = Cores(NODES[:4], store_of(NODES[:4]), 1)
    silent = dict.fromkeys(KEYS[1:4], m.Silence(0.0, ()))
    cores.dead = frozenset(silent)
    cores.send(OWN, m.TunnelsPolled(MESH.id, silent, udp_blocked=True))
    cores.run(seconds)
    cores.dead = frozenset()
    cores.send(OWN, m.TunnelsPolled(MESH.id, dict.fromkeys(KEYS[2:4], m.Silence(0.0, ()))))
    return cores


OUTAGES = [0.0, 1.0, 4.5, 5.5, 7.0, 14.5]
"""They end while requests for TCP are on their way, and around the ends of the pauses between requests."""


@pytest.mark.parametrize("seconds", OUTAGES)
def test_its_own_outage_moves_no_tunnel_of_a_peer_to_a_relay_or_to_tcp(seconds: float) -> None:
    cores = after_its_own_outage(seconds)
    cores.run(RETURN_GRACE - 0.1)
    assert not cores.reports[OWN].hops
    assert not cores.reports[OWN].by_tcp


@pytest.mark.parametrize("seconds", OUTAGES)
def test_a_tunnel_that_stays_silent_after_its_own_outage_takes_a_detour_after_the_grace(seconds: float) -> None:
    cores = after_its_own_outage(seconds)
    cores.run(RETURN_GRACE + 0.1)
    assert cores.reports[OWN].hops == dict.fromkeys(KEYS[2:4], KEYS[1])
