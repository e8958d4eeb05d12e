"""The work of a peer for one heartbeat does not grow with the number of its clients."""

import pytest

from actors.heartbeat.anti_entropy import EMPTY_ROOT
from actors.heartbeat.detection import DetectionConfig
from actors.heartbeat.member_states import MemberState, StateUpdate
from actors.heartbeat.probes import Probes
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.model.timeouts import NEWCOMER_GRACE
from smeg.wire.heartbeat import HeartbeatMessage
from smeg.wire.payloads import PayloadKind, pack
from tests.heartbeat.liveness_bench import OneCore, members

pytestmark = pytest.mark.slow

CLIENTS = 250
RARE_EPOCHS = DetectionConfig(interval=1000.0)
BEAT = HeartbeatMessage(0, EMPTY_ROOT, 0, 0.0).pack(PayloadKind.BEAT.value)


def peer_with_clients() -> tuple[OneCore, list[NodeKey]]:
    known = members(1, CLIENTS)
    clients = [key for key, member in known.items() if member.role is Role.CLIENT]
    return OneCore(known.rings.peers[0], known, RARE_EPOCHS), clients


def count_calls(monkeypatch: pytest.MonkeyPatch, method: str) -> list[object]:
    calls, original = [], getattr(Probes, method)
    monkeypatch.setattr(Probes, method, lambda *arguments: calls.append(arguments) or original(*arguments))
    return calls


@pytest.mark.slow
def test_the_timers_of_all_clients_are_not_checked_after_each_heartbeat(monkeypatch: pytest.MonkeyPatch) -> None:
    peer, clients = peer_with_clients()
    checks = count_calls(monkeypatch, "next_check_at")
    for client in clients:
        peer.receive(BEAT, client)
        peer.pass_time(0.1 / CLIENTS)
    assert 0 < len(checks) < CLIENTS / 10


@pytest.mark.slow
def test_a_silent_client_among_many_is_found_in_time() -> None:
    peer, (silent, *others) = peer_with_clients()
    peer.pass_time(NEWCOMER_GRACE)
    peer.receive(BEAT, silent)
    for _ in range(round(RARE_EPOCHS.suspect_after / 0.5) + 1):
        assert peer.pruned == frozenset()
        peer.deliver(*(m.Received("", m.Channel.HEARTBEAT, key, b"", BEAT) for key in others))
        peer.receive(pack(PayloadKind.PONG, []), others[0])
        peer.pass_time(0.45)
    peer.pass_time(0.1)
    assert peer.pruned == {silent}


def test_the_clients_are_not_listed_again_for_each_one_that_dies(monkeypatch: pytest.MonkeyPatch) -> None:
    peer, (reporter, *others) = peer_with_clients()
    updates = count_calls(monkeypatch, "update")
    for client in others[:20]:
        peer.receive(pack(PayloadKind.STATE_UPDATES, [StateUpdate(client, 0, 0, MemberState.DEAD).raw]), reporter)
        peer.pass_time(0.05)
    peer.pass_time(0.2)
    assert peer.pruned == set(others[:20])
    assert len(updates) <= 11
