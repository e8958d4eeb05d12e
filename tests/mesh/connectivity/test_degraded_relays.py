"""What a client does about a relay that has lost a comparison, and when it returns to one that has failed."""

import pytest

from actors.control.reports.events.relay_events import describe_decision
from actors.mesh.connectivity.own_relay import (
    OWN_QUEUE_PAUSE,
    OWN_QUEUE_WITHIN,
    REFUTATION_WAIT,
    RETURN_AFTER,
    OwnRelay,
)
from actors.mesh.connectivity.relay_bans import RelayBans
from actors.mesh.record import OwnRecordWriter
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.model.tunnels.relay_comparison import Comparison, Decision, EchoCounts, Finding
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule, act_until_settled
from tests.helpers.builders import MadeMesh, NodeStore, grant

MESH = MadeMesh("degraded relays")
PEERS = [MESH.founder(f"peer {number}") for number in range(2)]
CLIENT = MESH.joined("client", MESH.invite("client"), PEERS[0], given=grant(Role.CLIENT))


class Client:
    """A client of two peers. It begins with the relay `first`, which the hash prefers."""

    def __init__(self) -> None:
        store = NodeStore(MESH.id)
        for each in (*PEERS, CLIENT):
            store.take(each.documents())
        self.members = store.members
        self.first, self.second = self.members.rings.preferred_peers(CLIENT.key)
        self._writer = OwnRecordWriter(MESH.id, CLIENT.identity, OwnRecord("x"), self.members[CLIENT.key].certified)
        self._relay = OwnRelay(CLIENT.key)
        self.now = 0.0
        self.wanted = m.ComparisonsWanted(MESH.id)
        self.state = m.RelayChoiceChanged(MESH.id)
        self.decisions: list[Decision] = []
        self.hears(m.MembersChanged(MESH.id, self.members))

    @property
    def relay(self) -> NodeKey:
        return self._writer.wanted.via[0]

    @property
    def standby(self) -> NodeKey:
        return self.second if self.relay == self.first else self.first

    def hears(self, message) -> None:
        self._relay.update(message)
        self.waits(0)

    def waits(self, seconds: float) -> None:
        end = self.now + seconds
        for _ in range(100):
            out, deadline = act_until_settled(self._act, self.now)
            self.decisions += [each.decision for each in out if isinstance(each, m.RelayDecided)]
            self.wanted = next((each for each in reversed(out) if isinstance(each, m.ComparisonsWanted)), self.wanted)
            self.state = next((each for each in reversed(out) if isinstance(each, m.RelayChoiceChanged)), self.state)
            if deadline is None or deadline > end:
                self.now = end
                return
            self.now = deadline
        pytest.fail("the actor spins")

    def _act(self, schedule: Schedule) -> list:
        self._relay.update_record(self._writer, schedule)
        return self._relay.take_messages()

    def finds(self, finding: Finding, relay: NodeKey | None = None) -> None:
        sides = EchoCounts(relay or self.relay, 16, 0.05), EchoCounts(self.standby, 0, 0.05)
        self.hears(m.RelayCompared(MESH.id, Comparison(finding, 30, *sides)))

    def has_traffic(self) -> None:
        self.hears(m.RelayWatched(MESH.id, self.standby))

    def prunes(self, *keys: NodeKey) -> None:
        self.hears(m.LivenessChanged(MESH.id, None, frozenset(keys), frozenset()))


@pytest.fixture
def client() -> Client:
    return Client()


@pytest.mark.parametrize("finding", [Finding.RELAY_LOSES, Finding.RELAY_IS_SLOW])
def test_a_client_leaves_the_loser_and_an_idle_one_returns_after_the_ban(client, finding):
    client.finds(finding)
    assert (client.relay, client.decisions) == (client.second, [Decision.MOVES])
    client.waits(90 + RETURN_AFTER)
    assert client.relay == client.second
    client.waits(30)
    assert client.relay == client.first


def test_a_ban_for_loss_outlasts_a_prune(client):
    client.finds(Finding.RELAY_LOSES)
    client.prunes(client.first)
    client.prunes()
    client.waits(1.5 * RETURN_AFTER)
    assert client.relay == client.second


def test_a_prune_that_the_relay_refutes_at_once_moves_no_client(client):
    for _ in range(2):
        client.prunes(client.first)
        client.waits(REFUTATION_WAIT - 0.1)
        client.prunes()
        assert client.relay == client.first


def test_a_client_that_had_to_fall_back_to_the_lossy_relay_leaves_it_as_soon_as_it_can(client):
    client.finds(Finding.RELAY_LOSES)
    client.prunes(client.second)
    client.waits(REFUTATION_WAIT)
    assert client.relay == client.first, "a lossy relay is better than none"
    client.prunes()
    assert client.relay == client.second


def test_under_traffic_a_client_returns_only_after_a_trial(client):
    client.finds(Finding.RELAY_LOSES)
    client.has_traffic()
    client.waits(600)
    assert (client.relay, client.wanted.trial) == (client.second, client.first)
    client.finds(Finding.STANDBY_FAILS)
    assert (client.relay, client.wanted.trial) == (client.second, None)
    client.waits(RETURN_AFTER)
    client.finds(Finding.STANDBY_PASSES)
    assert (client.relay, client.wanted.trial) == (client.first, None)


@pytest.mark.parametrize(("seconds", "has_traffic", "leaves"), [(9, True, False), (11, True, True), (50, False, False)])
def test_under_traffic_a_relay_whose_daemon_was_down_for_long_needs_a_trial(client, seconds, has_traffic, leaves):
    if has_traffic:
        client.has_traffic()
    client.hears(m.LivenessChanged(MESH.id, None, frozenset(), frozenset([client.first])))
    client.waits(seconds)
    client.prunes()
    assert (client.relay == client.second) is leaves
    client.has_traffic()
    client.waits(RETURN_AFTER)
    assert (client.wanted.trial == client.first) is leaves


def test_if_the_new_relay_loses_too_the_client_stays_and_compares_nothing_for_an_hour(client):
    client.finds(Finding.RELAY_LOSES)
    client.has_traffic()
    client.waits(OWN_QUEUE_WITHIN - 1)
    client.finds(Finding.RELAY_LOSES)
    assert client.decisions == [Decision.MOVES, Decision.SUSPECTS_OWN_LINK]
    client.waits(OWN_QUEUE_PAUSE - 1)
    assert (client.relay, client.wanted.is_paused) == (client.second, True)
    client.waits(1)
    assert not client.wanted.is_paused
    client.finds(Finding.RELAY_LOSES)
    assert client.relay == client.first


def test_the_ban_and_the_pause_are_reported_while_they_last(client):
    client.finds(Finding.RELAY_LOSES)
    client.has_traffic()
    assert client.state == m.RelayChoiceChanged(MESH.id, frozenset([client.first]))
    client.finds(Finding.RELAY_LOSES)
    client.waits(OWN_QUEUE_PAUSE - 1)
    assert client.state == m.RelayChoiceChanged(MESH.id, compares_from=OWN_QUEUE_PAUSE)
    client.waits(1)
    assert client.state == m.RelayChoiceChanged(MESH.id)


def test_a_banned_relay_that_is_in_use_as_a_last_resort_is_not_reported_as_avoided(client):
    client.finds(Finding.RELAY_LOSES)
    client.prunes(client.second)
    client.waits(REFUTATION_WAIT)
    assert not client.state.avoided


def test_nothing_is_compared_while_peers_lag(client):
    client.hears(m.PeerLagChanged(MESH.id, 2))
    client.finds(Finding.RELAY_LOSES)
    assert (client.relay, client.wanted.is_paused) == (client.first, True)
    client.hears(m.PeerLagChanged(MESH.id, 0))
    assert (client.relay, client.wanted.is_paused) == (client.first, False)


@pytest.mark.parametrize("flaw", [{"relays": False}, {"diallable": False}])
def test_a_standby_that_may_not_win_by_nearness_does_not_win_and_the_log_says_so_once(client, flaw):
    peer = client.members[client.second]
    members = client.members.change({peer.key: replace(peer, record=replace(peer.record, **flaw))})
    client.hears(m.MembersChanged(MESH.id, members))
    for _ in range(3):
        client.finds(Finding.RELAY_LOSES)
        client.waits(30)
    assert (client.relay, client.decisions) == (client.first, [Decision.STANDBY_EXCLUDED])


def test_a_standby_that_was_banned_for_silence_can_win(client):
    client.hears(m.TunnelsPolled(MESH.id, dict.fromkeys([client.first])))
    client.hears(m.TunnelsPolled(MESH.id, {}))
    assert client.relay == client.second
    client.finds(Finding.RELAY_IS_SLOW)
    assert client.relay == client.first


def test_a_finding_about_a_former_relay_is_ignored(client):
    client.finds(Finding.RELAY_LOSES, relay=client.second)
    assert (client.relay, client.decisions) == (client.first, [])


def minutes_of_bans(served: float, *, is_degraded: bool, own: NodeKey = CLIENT.key) -> list[float]:
    bans, peer, minutes = RelayBans(own), PEERS[0].key, []
    for _ in range(5):
        bans.add(peer, served, 0.0, is_degraded=is_degraded)
        bans.expire([peer], (), schedule := Schedule(0.0))
        minutes.append(schedule.deadline / 60)
        bans.expire([peer], (), Schedule(schedule.deadline))
        assert not bans.banned
    return minutes


@pytest.mark.parametrize(
    ("served", "is_degraded", "longest"),
    [
        (10, False, [2, 8, 32, 60, 60]),
        (100, False, [2] * 5),
        (100, True, [2, 8, 32, 60, 60]),
        (4000, True, [2] * 5),
    ],
)
def test_bans_grow_unless_the_relay_has_worked_for_long(served, is_degraded, longest):
    for minutes, most in zip(minutes_of_bans(served, is_degraded=is_degraded), longest, strict=True):
        assert 0.8 * most <= minutes <= most


def test_the_bans_of_two_clients_end_at_different_times():
    assert minutes_of_bans(10, is_degraded=True) != minutes_of_bans(10, is_degraded=True, own=PEERS[1].key)


def test_the_log_says_what_was_seen():
    seen = Comparison(Finding.RELAY_LOSES, 31, EchoCounts(PEERS[0].key, 16, 0.05), EchoCounts(PEERS[1].key, 0, 0.1))
    assert describe_decision(seen, Decision.MOVES, "one", "two") == (
        "of 31 pings each, the relay one missed 16 (best reply within 50 ms), "
        "and the standby two missed 0 (best reply within 100 ms): this node moves to two"
    )
    assert all(describe_decision(seen, decision, "one", "two") for decision in Decision)
