"""`status` reports the trouble of a tunnel only if no sleep, move or return explains the trouble."""

import pytest

from actors.control.reports.paths.silent_tunnels import DIAGNOSED_SECONDS, UNDIAGNOSED_SECONDS
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.path_state import Cause, Diagnosis, PathState
from smeg.util.replacing import replace
from tests.control.fed_dashboard import ENDPOINT, GOSSIP, HOME, LOCAL, NOW, OTHERS, OWN, FedDashboard

PEER, CLIENT = OTHERS[:2]
LONG_SILENT = m.Silence(0.0, (ENDPOINT,))
TROUBLES = {
    "unreachable": (PEER, PathState(silence=LONG_SILENT)),
    "not-reached": (CLIENT, PathState(is_silent_through_relay=True)),
    "udp-blocked": (PEER, PathState(accepted_tcp=LOCAL)),
}
each_trouble = pytest.mark.parametrize("code", TROUBLES)


def troubled(code, cause=None):
    """A dashboard whose trouble begins at `NOW`."""
    fed, (member, state) = FedDashboard(*OTHERS[1:]), TROUBLES[code]
    fed.now = NOW
    if state.tcp:
        fed.change(tcp={member.key: LOCAL.port})
    fed.feed(m.PathStates(HOME.id, {member.key: replace(state, diagnosis=cause and Diagnosis(cause))}))
    return fed


def codes(fed, seconds):
    status = fed.dashboard.status(None, NOW + seconds)
    return {each["code"] for each in (*status["problems"], *status["notes"])}


@each_trouble
def test_without_a_cause_the_member_may_have_gone_to_sleep(code) -> None:
    fed = troubled(code)
    assert codes(fed, UNDIAGNOSED_SECONDS - 1) == set()
    assert code in codes(fed, UNDIAGNOSED_SECONDS)


def test_a_client_that_answers_neither_by_its_tunnel_nor_by_gossip_is_not_called_alive() -> None:
    assert codes(troubled("not-reached", Cause.NO_REPORT), 200) == set()


def test_no_firewall_is_blamed_for_the_silent_tunnel_of_a_peer_whose_daemon_is_down() -> None:
    fed = troubled("unreachable")
    fed.feed(m.LivenessChanged(HOME.id, OWN.key, frozenset(), frozenset({PEER.key})))
    assert "unreachable" not in codes(fed, 200)


def test_a_peer_that_hears_nobody_calls_no_member_alive() -> None:
    fed = troubled("unreachable")
    fed.feed(m.IsolationChanged(HOME.id, True))
    assert codes(fed, 200) == {"alone"}


@each_trouble
def test_a_trouble_with_a_cause_is_reported_soon(code) -> None:
    assert code in codes(troubled(code, Cause.NOT_ARRIVING), DIAGNOSED_SECONDS)


@each_trouble
def test_a_tunnel_that_has_answered_a_test_is_about_to_work(code) -> None:
    assert codes(troubled(code, Cause.ANSWERED), UNDIAGNOSED_SECONDS - 1) == set()


@each_trouble
@pytest.mark.parametrize("interruption", ["this host has slept", "this host was offline", "the member was away"])
def test_the_time_before_an_interruption_does_not_count(code, interruption) -> None:
    fed, away = troubled(code), frozenset({TROUBLES[code][0].key})
    fed.now = NOW + 100
    fed.feed(
        *{
            "this host has slept": [m.SleptOrMoved(has_slept=True, has_moved=False)],
            "this host was offline": [m.IsolationChanged(HOME.id, each) for each in (True, False)],
            "the member was away": [
                m.LivenessChanged(HOME.id, None, frozenset(), each) for each in (away, frozenset())
            ],
        }[interruption]
    )
    assert codes(fed, 100 + UNDIAGNOSED_SECONDS - 1) == set()
    assert code in codes(fed, 100 + UNDIAGNOSED_SECONDS)


@each_trouble
def test_a_member_whose_tunnel_was_back_before_its_gossip_gets_the_same_time_at_its_next_sleep(code) -> None:
    fed, (member, state) = troubled(code), TROUBLES[code]
    pruned, back = (m.LivenessChanged(HOME.id, None, each) for each in (frozenset({member.key}), frozenset()))
    fed.feed(pruned, m.PathStates(HOME.id, {}), back)
    fed.now = NOW + 100
    fed.feed(m.PathStates(HOME.id, {member.key: state}))
    assert codes(fed, 100 + UNDIAGNOSED_SECONDS - 1) == set()
    assert code in codes(fed, 100 + UNDIAGNOSED_SECONDS)


def test_the_long_silence_of_a_direct_tunnel_does_not_count_when_its_relay_falls_silent() -> None:
    fed = FedDashboard()
    relay = OTHERS[1]
    fed.change(silent={PEER.key: LONG_SILENT}, hops={PEER.key: relay.key})
    fed.change(silent={PEER.key: LONG_SILENT, relay.key: m.Silence(NOW, ())}, hops={PEER.key: relay.key})
    fed.feed(m.PeerStatsRead(HOME.id, {}))
    assert fed.paths()[PEER.label] == "none"
    assert codes(fed, 1) == set()


def test_the_long_silence_of_a_direct_tunnel_does_not_count_when_the_member_answers_from_an_unknown_endpoint() -> None:
    """That may be the relay's former address, or a NAT in front of the member."""
    fed, relay = FedDashboard(), OTHERS[1]
    fed.change(silent={PEER.key: LONG_SILENT}, hops={PEER.key: relay.key})
    endpoints = {PEER: Endpoint("198.51.100.9", 51820), relay: ENDPOINT}
    stats = {node.wireguard_key: PeerStats(endpoint, 1.0, 0, 0) for node, endpoint in endpoints.items()}
    fed.feed(m.PeerStatsRead(HOME.id, stats))
    assert codes(fed, 100) == set()


def test_the_log_blames_no_firewall_for_a_tunnel_that_has_just_fallen_silent() -> None:
    fed = FedDashboard(OWN)
    relay = next(node for node in OTHERS if fed.paths()[node.label] == "direct")
    fed.now = NOW
    fed.feed(m.LinkFailed(HOME.id, fed.members[relay.key].certified.curve, GOSSIP, "unreachable"))
    fed.change(silent={relay.key: m.Silence(NOW, (ENDPOINT,))})
    assert (relay.label, f"none: neither WireGuard nor gossip got an answer from {relay.label}") in fed.logged()


def test_if_only_a_packet_from_another_port_is_answered_the_size_is_not_called_the_cause() -> None:
    fed = troubled("udp-blocked", Cause.ANSWERED)
    (note,) = fed.dashboard.status(None, NOW + UNDIAGNOSED_SECONDS)["notes"]
    assert "although a small packet from another port did" in note["message"]
    assert "restart that router" in note["hint"]
