"""In an inbox, a newer state replaces an older one. Nothing that an actor relies on is lost or reordered by that."""

from random import Random

import pytest

from actors.runtime.inbox import MAX_INBOX_MESSAGES, WaitingMessages
from actors.runtime.inbox_gossip import MAX_BYTES
from actors.runtime.wiring import STATES, StateKey, state_key
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.membership.members import Members
from smeg.util.replacing import replace
from tests.actors.gossip_samples import CLIENTS, EVICTION, HEARTBEAT, MEMBERSHIP, MESH, RUMOUR, beat
from tests.helpers.mesh_facts import facts_changed

SEEDS = range(100)
NOBODY = Members()


def drawn(random: Random, number: int) -> object:
    """A message that differs from all with another number."""
    mesh, text = random.choice("ab"), str(number)
    return random.choice(
        [
            m.MeshStarted(mesh, text, "", ""),
            m.RoleReason(mesh, text),
            m.ProblemsChanged(mesh, random.choice(("mesh", "device")), (Problem("code", text),)),
            m.MembersChanged(mesh, NOBODY, own_verdict=text, gone=((NodeKey(text.encode()), "leave"),)),
            facts_changed(mesh, NOBODY, gone=((NodeKey(text.encode()), "evict"),)),
            random.choice([m.Reply(number), m.MeshStopped(mesh, Problem("code", text))]),
        ]
    )


def played(seed: int) -> tuple[list[object], list[object]]:
    """The messages that were sent to an actor that lags behind, and those that it got."""
    random, inbox = Random(seed), WaitingMessages()
    sent, got, speed = [drawn(random, number) for number in range(200)], [], random.random()
    for message in sent:
        before = len(inbox)
        assert inbox.put(message) == (len(inbox) == before + 1)
        if random.random() < speed:
            got.append(inbox.take())
    return sent, got + drained(inbox)


def drained(inbox: WaitingMessages) -> list[object]:
    return [inbox.take() for _ in range(len(inbox))]


def without_gone(messages: list[object]) -> list[object]:
    return [replace(each, gone=()) if hasattr(each, "gone") else each for each in messages]


def knowledge(messages: list[object]) -> list[tuple[object, dict[StateKey, object], set[object]]]:
    """For each message that is no state, and for the end: the newest states then, and all who were said to be gone."""
    states: dict[StateKey, object] = {}
    gone: set[object] = set()
    found = []
    for message in (*messages, m.Stop()):
        if type(message) in STATES:
            (states[state_key(message)],) = without_gone([message])
            gone |= {(message.mesh, each) for each in getattr(message, "gone", ())}
        else:
            found.append((message, dict(states), set(gone)))
    return found


@pytest.mark.slow
def test_messages_arrive_in_the_order_in_which_they_were_sent() -> None:
    for seed in SEEDS:
        sent, got = map(without_gone, played(seed))
        remaining = iter(sent)
        assert all(message in remaining for message in got), seed


@pytest.mark.slow
def test_each_other_message_finds_the_actor_knowing_what_it_would_have_known_from_all_states() -> None:
    replaced = 0
    for seed in SEEDS:
        sent, got = played(seed)
        assert knowledge(got) == knowledge(sent), seed
        replaced += len(sent) - len(got)
    assert replaced > len(SEEDS)


@pytest.mark.parametrize("between", [m.Reply(1), m.MeshStopped("a")])
def test_a_state_stays_if_another_message_follows_it(between: object) -> None:
    inbox, sent = WaitingMessages(), [m.MeshStarted("a", "old", "", ""), between, m.MeshStarted("a", "new", "", "")]
    for message in sent:
        inbox.put(message)
    assert drained(inbox) == sent


def test_a_full_inbox_keeps_the_newest_state_of_each_mesh_and_sender() -> None:
    inbox = WaitingMessages()
    for _ in range(MAX_INBOX_MESSAGES):
        inbox.put(m.HostnameResolved())
    for number in range(100):
        problems = (Problem("code", str(number)),)
        newest = [m.ProblemsChanged(mesh, source, problems) for mesh in "ab" for source in ("mesh", "device")]
        for message in (*newest, m.HostnameResolved()):
            inbox.put(message)
    inbox.put(m.MeshStopped("a"))
    assert inbox.dropped == 100
    assert drained(inbox)[MAX_INBOX_MESSAGES:] == [*newest, m.MeshStopped("a")]


def received(sender: bytes | None, channel: m.Channel, payload: bytes) -> m.Received:
    return m.Received(MESH, channel, sender, b"curve", payload)


def test_a_flood_of_gossip_leaves_the_newest_heartbeats_evictions_and_the_daemons_own_messages() -> None:
    inbox, repair, news = WaitingMessages(), b"R".ljust(60_000), RUMOUR.ljust(60_000)
    eviction, pong = received(CLIENTS[0], MEMBERSHIP, EVICTION), received(CLIENTS[0], HEARTBEAT, b"!")
    for message in (m.HeartbeatsReceived(MESH, beat(1), CLIENTS), pong, pong, received(CLIENTS[0], MEMBERSHIP, repair)):
        inbox.put(message)
    for _ in range(2 * MAX_BYTES // len(news)):
        inbox.put(received(CLIENTS[0], MEMBERSHIP, news))
    last = [eviction, received(CLIENTS[0], HEARTBEAT, beat(2)), m.HostnameResolved(), m.Reply(1)]
    for message in (*last, *[received(CLIENTS[0], MEMBERSHIP, news)] * 200):
        inbox.put(message)
    got = drained(inbox)
    kept_news = [each for each in got if getattr(each, "payload", b"") == news]
    assert MAX_BYTES / 2 < len(kept_news) * len(news) < MAX_BYTES
    assert [each for each in got if each not in kept_news] == [
        m.HeartbeatsReceived(MESH, beat(1), CLIENTS[1:]),
        pong,
        *last,
    ]


def test_batches_of_heartbeats_do_not_pile_up() -> None:
    inbox = WaitingMessages()
    for epoch in range(300):
        inbox.put(m.HeartbeatsReceived(MESH, beat(epoch), CLIENTS))
    got = drained(inbox)
    assert len(got) * len(CLIENTS) < 21_000
    assert got[-1].payload == beat(299)


def test_joins_have_a_small_share_which_other_gossip_does_not_take() -> None:
    inbox, join = WaitingMessages(), received(None, m.Channel.JOIN, bytes(2500))
    for _ in range(2):
        for _ in range(600):
            inbox.put(received(CLIENTS[0], MEMBERSHIP, RUMOUR.ljust(60_000)))
            inbox.put(join)
        assert 250 <= drained(inbox).count(join) <= 260


def test_a_full_inbox_keeps_the_answer_to_a_command() -> None:
    inbox = WaitingMessages()
    for message in (*[m.HostnameResolved()] * MAX_INBOX_MESSAGES, m.Reply(1)):
        inbox.put(message)
    assert inbox.dropped == 0


def test_a_full_inbox_keeps_the_requests_and_replies_of_the_store() -> None:
    inbox = WaitingMessages()
    for _ in range(MAX_INBOX_MESSAGES):
        inbox.put(m.HostnameResolved())
    assert all(map(inbox.put, [m.SaveOwn("a", (), 1), m.Saved("a", 1), m.LoadMesh("a"), m.MeshForgotten("a")]))
