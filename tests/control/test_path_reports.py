"""`members`, `why`, `status` and the metrics agree on the path to a member, whatever has happened to the tunnels."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client.parser import text_string_to_metric_families

from actors.control.reports.status.problems import UNREACHABLE_AFTER
from smeg import messages as m
from smeg.documents.addresses import node_id
from smeg.documents.endpoints import Endpoint
from smeg.model.process_usage import ProcessUsage
from smeg.model.tunnels.interface import Quality
from smeg.model.tunnels.path_state import Cause, Diagnosis, PathState
from tests.control.fed_dashboard import ENDPOINT, GOSSIP, HOME, LOCAL, NOW, OTHERS, OWN, WALL, FedDashboard
from tests.helpers.builders import QUICK

NAMES = [node.label for node in OTHERS]
Nodes = set[Any]
some = st.sets(st.sampled_from(OTHERS[:3]))


@QUICK
@given(some, some, some, some)
def test_members_why_status_and_metrics_agree(dead: Nodes, silent: Nodes, moved: Nodes, slow: Nodes) -> None:
    fed, relay = FedDashboard(), OTHERS[3].key
    long_ago = m.Silence(NOW - UNREACHABLE_AFTER, (ENDPOINT,))
    lost = {node.key: long_ago for node in silent - slow}
    fed.change(
        frozenset(node.key for node in dead),
        lost,
        {node.key: relay for node in moved - dead},
        {node.key: LOCAL.port for node in slow},
    )
    paths = fed.paths()
    for node in OTHERS:
        expected = "none" if node in dead else "relay" if node in moved else "none" if node.key in lost else "direct"
        expected = "tcp" if expected in ("direct", "relay") and node in slow else expected
        assert paths[node.label] == expected
        answer = fed.why(node.label)
        assert (answer["path"], answer["reached"]) == (expected, expected != "none")
        assert bool(answer.get("reason")) == (expected != "direct")
    unreached = [node.label for node in OTHERS if node not in dead and paths[node.label] == "none"]
    problems = fed.dashboard.status(None, NOW)["problems"]
    assert [problem["code"] for problem in problems] == (["unreachable"] if unreached else [])
    assert all(name in problems[0]["message"] for name in unreached)
    families = text_string_to_metric_families(fed.dashboard.metrics(NOW, {}, ProcessUsage(0, 0.0)))
    counted = {
        sample.labels["path"]: sample.value
        for family in families if family.name == "smegmesh_member_paths" for sample in family.samples
    }  # fmt: skip
    living = [paths[node.label] for node in OTHERS if node not in dead]
    assert counted == {kind: living.count(kind) for kind in ("direct", "relay", "tcp", "none")}


def test_why_lists_the_endpoints_that_were_tried_with_their_results() -> None:
    fed, other = FedDashboard(), OTHERS[0]
    assert [(row["endpoint"], row["result"]) for row in fed.why(other.label)["endpoints"]] == [
        (str(ENDPOINT), "answered")
    ]
    elsewhere = Endpoint("198.51.100.9", 51820)
    fed.change(silent={other.key: m.Silence(NOW - 20, (ENDPOINT, elsewhere))}, wall=WALL + 10)
    curve = fed.members[other.key].certified.curve
    fed.feed(m.LinkFailed(HOME.id, curve, Endpoint("192.0.2.7", 51800), "connection refused"), wall=WALL + 30)
    answer = fed.why(other.label)
    assert [(row["endpoint"], row["by"], row["result"], row["age"]) for row in answer["endpoints"]] == [
        (str(ENDPOINT), "wireguard", "no answer", 50),
        (str(elsewhere), "wireguard", "no answer", 50),
        ("192.0.2.7:51800", "gossip", "connection refused", 30),
    ]
    assert answer["silent"] == 20
    # The member answers at one of the endpoints again. The failed attempts are still shown.
    fed.change(wall=WALL + 40)
    answer = fed.why(other.label)
    assert (answer["path"], answer["path_age"]) == ("direct", 20)
    assert [(row["endpoint"], row["result"]) for row in answer["endpoints"]][:2] == [
        (str(ENDPOINT), "answered"),
        (str(elsewhere), "no answer"),
    ]


def test_a_member_that_neither_wireguard_nor_gossip_reaches_is_a_problem() -> None:
    fed, other = FedDashboard(), OTHERS[0]
    fed.change(silent={other.key: m.Silence(NOW - 20, (ENDPOINT,))})
    assert fed.why(other.label)["reason"] == "WireGuard gets no answer from a"
    fed.feed(m.LinkFailed(HOME.id, fed.members[other.key].certified.curve, GOSSIP, "unreachable"))
    answer = fed.why(other.label)
    assert "does a firewall separate the two hosts?" in answer["reason"]
    assert answer["problem"] == answer["reason"]
    (problem,) = fed.dashboard.status(None, NOW)["problems"]
    assert problem["message"] == "neither WireGuard nor gossip has reached a for 20 s"


@pytest.mark.parametrize("cause", Cause)
def test_status_and_why_give_the_same_cause_and_only_a_closed_port_is_named(cause: Cause) -> None:
    fed, other = FedDashboard(), OTHERS[0]
    state = PathState(silence=m.Silence(NOW - 20, (ENDPOINT,)), diagnosis=Diagnosis(cause, 3600))
    fed.feed(m.PathStates(HOME.id, {other.key: state}))
    (problem,) = fed.dashboard.status(None, NOW)["problems"]
    finding = fed.why(other.label)["reason"].removeprefix("WireGuard gets no answer from a: ")
    assert problem["message"] == f"WireGuard has had no answer from a for 20 s: {finding}"
    assert ("51820" in finding, "51820" in problem["hint"]) == (cause is Cause.PORT_CLOSED,) * 2


def test_each_change_of_a_path_is_logged_once() -> None:
    fed, (one, other) = FedDashboard(), OTHERS[:2]
    silence = {one.key: m.Silence(NOW, (ENDPOINT,))}
    fed.change(silent=silence)
    fed.change(silent=silence, hops={one.key: other.key})
    fed.change(hops={one.key: other.key})
    fed.change()
    assert fed.logged() == [
        (one.label, f"none: WireGuard gets no answer from {one.label}"),
        (one.label, f"relay {other.label}: WireGuard gets no direct answer from it"),
        (one.label, "direct"),
    ]


def test_tcp_is_logged_once_packets_take_it() -> None:
    fed, (one, *_) = FedDashboard(), OTHERS
    fed.feed(m.PathStates(HOME.id, {one.key: PathState(initiated_tcp=LOCAL)}))
    assert fed.logged() == []
    fed.change(tcp={one.key: LOCAL.port})
    fed.change()
    assert fed.logged() == [(one.label, "tcp: UDP packets got no answer"), (one.label, "direct")]


def test_a_death_or_a_return_is_not_logged_as_a_change_of_path() -> None:
    fed, (one, *_) = FedDashboard(), OTHERS
    fed.change(frozenset({one.key}))
    fed.change()
    assert fed.logged() == []


def test_the_quality_of_a_path_is_shown_while_it_is_measured() -> None:
    fed, other = FedDashboard(), OTHERS[0]
    fed.feed(m.PathsMeasured(HOME.id, {other.key: Quality(0.0123, 0.05, 1340)}))
    answer = fed.why(other.label)
    assert (answer["round_trip_ms"], answer["loss"], answer["packet_size"]) == (12.3, 0.05, 1340)
    fed.feed(m.PathsMeasured(HOME.id, {}))
    assert "round_trip_ms" not in fed.why(other.label)


def test_why_shows_no_old_latency_as_the_present_one() -> None:
    fed, (other, relay, *_) = FedDashboard(), OTHERS
    fed.change(hops={other.key: relay.key})
    fed.feed(m.PeersMeasured(HOME.id, {relay.key: 0.02}))

    def latency_with(quality: Quality) -> str:
        fed.feed(m.PathsMeasured(HOME.id, {relay.key: quality, other.key: quality}))
        return fed.why(other.label)["steps"][0]["rule"].partition("; ")[2]

    assert latency_with(Quality(0.4, 0.0, 1420)) == "its latency is 400 ms"
    silent = Quality(0.4, 0.5, 1420, is_silent=True)
    assert latency_with(silent) == "its latency was 20 ms at the last daily measurement"
    assert "round_trip_ms" not in fed.why(other.label)


def test_status_has_a_note_while_a_working_path_is_lossy() -> None:
    fed, (one, two, relay, _) = FedDashboard(), OTHERS

    def notes() -> list[tuple[str, str]]:
        status = fed.dashboard.status(None, NOW)
        return [(note["message"], note["hint"]) for note in status["notes"] if note["code"] == "packet-loss"]

    fed.feed(m.PathsMeasured(HOME.id, {one.key: Quality(0.01, 0.5, 1420)}))
    assert notes() == [], "an outage"
    lossy = {one.key: Quality(0.01, 0.2, 1420, is_lossy=True), two.key: Quality(0.01, 0.75, 1420, is_lossy=True)}
    fed.feed(m.PathsMeasured(HOME.id, lossy))
    fed.change(hops={two.key: relay.key})
    ((message, hint),) = notes()
    assert message == "up to 75% of the last test pings to a, b in home got no answer"
    assert "at this host, at b and at the relay c;" in hint
    fed.change(dead=frozenset({two.key}))
    ((message, hint),) = notes()
    assert message == "20% of the last test pings to a in home got no answer"
    assert "at this host and at a;" in hint


@pytest.mark.parametrize(
    ("has_ban", "compares_from", "sentence"),
    [
        (True, None, "this node avoids {} as a relay for now, because of lost or late test pings"),
        (
            False,
            NOW + 3000,
            "two relays in a row did worse than their standby, so this node compares no relays for another 50 min",
        ),
    ],
)
def test_why_and_the_note_on_loss_tell_of_a_ban_and_of_a_pause(has_ban, compares_from, sentence) -> None:
    fed = FedDashboard(OWN)
    other = next(node for node in OTHERS if fed.paths()[node.label] == "relay")
    fed.feed(m.PathsMeasured(HOME.id, {other.key: Quality(0.01, 0.5, 1420, is_lossy=True)}))
    assert fed.why(other.label)["notes"] == []
    fed.feed(m.RelayChoiceChanged(HOME.id, frozenset([other.key] if has_ban else []), compares_from))
    assert fed.why(other.label)["notes"] == [sentence.format(other.label)]
    (note,) = [note for note in fed.dashboard.status(None, NOW)["notes"] if note["code"] == "packet-loss"]
    assert note["message"].endswith(f"got no answer; {sentence.format(other.label)}")


def test_a_client_is_healthy_while_its_relay_reaches_a_peer_for_it() -> None:
    """For example, a client that has only IPv4 cannot reach a peer that has only IPv6. This is no problem while a relay
    reaches that peer."""
    fed = FedDashboard(OWN)
    other = next(node for node in OTHERS if fed.paths()[node.label] == "relay")
    fed.change(silent={other.key: m.Silence(NOW - 60, (ENDPOINT,))})
    fed.feed(m.LivenessChanged(HOME.id, None, frozenset(), timed_out_peers=frozenset({other.key})))
    (row,) = [row for row in fed.dashboard.members("home", None, WALL, NOW)["members"] if row["name"] == other.label]
    assert (row["state"], row["path"]) == ("alive", "relay")
    assert fed.why(other.label)["reason"] == "this node is a client, and an attempt at a direct tunnel failed"
    assert fed.dashboard.report("home", node_id(other.key), NOW)["path"]["attempt_failed"]
    assert fed.dashboard.status(None, NOW)["problems"] == []


def test_a_peer_whose_daemon_is_down_is_not_shown_as_the_relay_of_a_client() -> None:
    fed = FedDashboard(OWN)

    def relay() -> str:
        return str(fed.dashboard.list_meshes()["meshes"][0]["via"][0]["name"])

    first = next(node for node in OTHERS if node.label == relay())
    fed.feed(m.LivenessChanged(HOME.id, None, frozenset(), down=frozenset({first.key})))
    rows = fed.dashboard.members("home", None, WALL, NOW)["members"]
    assert relay() != first.label
    assert relay() in {row["name"] for row in rows if row["path"] == "direct"}


def test_a_client_without_a_living_peer_is_unhealthy_and_reaches_nobody() -> None:
    (neighbour, *peers) = OTHERS
    fed = FedDashboard(OWN, neighbour)
    assert fed.dashboard.status(None, NOW)["healthy"]
    fed.change(frozenset(node.key for node in peers))
    fed.feed(m.IsolationChanged(HOME.id, True))
    (problem,) = fed.dashboard.status(None, NOW)["problems"]
    assert problem["message"] == "no peer of home answers: b, c, d"
    answer = fed.why(neighbour.label)
    assert (answer["reached"], answer["path"]) == (False, "none")
    assert answer["problem"] == answer["reason"]


def test_a_mesh_of_only_clients_is_a_problem() -> None:
    fed = FedDashboard(OWN, *OTHERS)
    fed.change(frozenset(node.key for node in OTHERS))
    fed.feed(m.IsolationChanged(HOME.id, True))
    (problem,) = fed.dashboard.status(None, NOW)["problems"]
    assert problem["code"] == "only-clients"


def test_a_peer_without_living_members_is_healthy_and_has_a_note() -> None:
    fed = FedDashboard()
    fed.change(frozenset(node.key for node in OTHERS[1:]))
    assert fed.dashboard.status(None, NOW)["notes"] == []
    fed.change(frozenset(node.key for node in OTHERS))
    status = fed.dashboard.status(None, NOW)
    assert status["healthy"]
    assert [note["code"] for note in status["notes"]] == ["alone"]


def test_a_node_that_has_just_started_blames_no_firewall_for_a_missing_handshake() -> None:
    fed, one = FedDashboard(), OTHERS[0]
    fed.feed(m.MeshAnnounced(HOME.id, "home", "starting"), m.MembersChanged(HOME.id, fed.members))
    fed.feed(
        m.PeerStatsRead(HOME.id, {}), m.PathStates(HOME.id, {one.key: PathState(silence=m.Silence(NOW, (ENDPOINT,)))})
    )

    def reason(seconds: int) -> str:
        rows = fed.dashboard.members("home", wall=WALL + seconds)["members"]
        return next(row["reason"] for row in rows if row["name"] == one.label)

    assert fed.logged() == [(one.label, f"none: {reason(0)}")]
    assert reason(60) == f"{one.label} has not answered since this node started, nor has any other member"
    fed.feed(m.FirstContact(HOME.id))
    assert reason(9) == f"this node has just started, and waits for the first handshake with {one.label}"
    assert reason(10) == f"WireGuard gets no answer from {one.label}"


@pytest.mark.parametrize("is_relayed", [False, True])
def test_a_client_that_packets_do_not_reach_is_unreachable_and_gets_a_note(is_relayed: bool) -> None:
    other_peer, client = OTHERS[:2]
    fed, name = FedDashboard(*OTHERS[1:]), client.label

    def seen() -> tuple[list[str], list[str]]:
        rows, status = fed.dashboard.members("home", None, WALL, NOW)["members"], fed.dashboard.status(None, NOW)
        assert status["healthy"]
        unreachable = [row["name"] for row in rows if (row["state"], row["condition"]) == ("alive", "unreachable")]
        return unreachable, [note["message"] for note in status["notes"] if note["code"] == "not-reached"]

    if is_relayed:
        assert (fed.paths()[name], seen()) == ("relay", ([], []))
        fed.feed(m.PathStates(HOME.id, {client.key: PathState(is_silent_through_relay=True)}))
    else:
        fed.change(dead=frozenset({other_peer.key}), silent={client.key: m.Silence(NOW - 20, ())})
        fed.feed(m.PeerStatsRead(HOME.id, {}))
    assert seen() == ([name], [f"packets do not reach {name} in home, although it is alive"])
    assert not fed.why(name)["reached"]
    fed.change()
    assert seen() == ([], [])
