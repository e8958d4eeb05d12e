"""The members to which a node sends heartbeats, suspicions and news, and those that get none."""

from collections import Counter

import pytest

from actors.heartbeat import epochs
from actors.heartbeat.core import UPDATE_EVERY
from actors.heartbeat.member_states import MemberState, StateUpdate
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import FAST, SECOND, Bench, OneCore, members, refresh

KNOWN = members(30)


# Suspicions.


def suspicions() -> float:
    """The number of suspicions that each live member sends when a third of all members die at once."""
    bench = Bench(members(24), FAST)
    bench.run(12.0)
    victims = list(bench.known)[::3]
    bench.kill(*victims)
    assert bench.run(8.0, lambda: bench.agree(*victims))
    return bench.sent[PayloadKind.SUSPECT.value] / len(bench.living)


@pytest.mark.slow
def test_many_deaths_cost_each_member_few_suspicions() -> None:
    usual = suspicions()
    assert usual < 18


# Members whose daemons are down.


BESIDE = next(key for key in KNOWN.rings.neighbours(SECOND) if key in KNOWN.rings.observers(SECOND))
"""A neighbour of `SECOND` on the rings that also watches it."""


def sent_to_daemon_down() -> Counter[bytes]:
    """The number of messages, by kind, that a node sends in eight seconds to a neighbour whose daemon is down."""
    node = OneCore(SECOND, KNOWN, FAST)
    other = next(key for key in KNOWN.rings.neighbours(SECOND) if key != BESIDE)
    node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(BESIDE, 0, 0, MemberState.DAEMON_DOWN).raw]), other)
    node.pass_time(2 * UPDATE_EVERY)
    node.emitted.clear()
    living = [key for key in KNOWN if key != BESIDE]
    for epoch in range(1, 5):
        node.receive(refresh(epoch, {epoch: living}, KNOWN), other)
        node.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(other, epoch, epoch, MemberState.ALIVE).raw]), other)
        node.pass_time(2.0)
    return Counter(payload[:1] for to, payload in node.sent() if to == BESIDE)


def test_a_member_whose_daemon_is_down_is_only_dialled_every_two_seconds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(epochs, "RECONNECTING_NODES", len(KNOWN))
    assert sent_to_daemon_down() == {PayloadKind.REFRESH.value: 4}
