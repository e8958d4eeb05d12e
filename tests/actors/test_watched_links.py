"""The conclusions that a node draws when the connection of a watched member ends, with real processes and sockets on
loopback."""

import os
import signal
import socket
import subprocess
import time
from contextlib import closing

import pytest

from actors.gossip.edges.dispatcher import HOLD_SECONDS
from actors.gossip.edges.events import AddressReported, Reason
from actors.gossip.edges.limits import Limits
from smeg import messages as m
from smeg.documents.keys import x25519_public
from tests.actors.watched_peers import (
    HOME,
    PEER,
    REFUSED,
    SILENT,
    Observer,
    Processes,
    at,
)
from tests.actors.watched_peers import processes as processes
from tests.edges.transports import HOST, free_port


@pytest.fixture
def port() -> int:
    return free_port()


def reached(processes: Processes, port: int) -> tuple[Observer, subprocess.Popen[bytes]]:
    """An observer of PEER that has connected to PEER's daemon."""
    observer = processes.observer({PEER: at(port)})
    daemon = processes.daemon(PEER, port)
    observer.watch(PEER)
    assert observer.dials(PEER)
    observer.sent.clear()
    return observer, daemon


@pytest.mark.slow
def test_a_stopped_process_is_no_evidence_and_one_that_goes_on_is_reached_again(
    processes: Processes, port: int
) -> None:
    observer, daemon = reached(processes, port)

    daemon.send_signal(signal.SIGSTOP)
    os.waitpid(daemon.pid, os.WUNTRACED)
    observer.actor.transport.addresses_lost({HOST}, time.monotonic())
    assert observer.until(lambda: observer.failures(Reason.HANDSHAKE_TIMEOUT) >= 2)
    assert observer.evidence == []
    daemon.send_signal(signal.SIGCONT)
    assert observer.until(lambda: observer.reaches(PEER))
    assert observer.evidence == []


@pytest.mark.slow
def test_a_killed_daemon_is_refused_by_its_host_until_it_is_back(processes: Processes, port: int) -> None:
    observer, daemon = reached(processes, port)
    processes.kill(daemon)
    assert observer.until(lambda: len(observer.evidence) >= 3), "it is tried again and again"
    assert set(observer.evidence) == {REFUSED}

    processes.daemon(PEER, port)
    assert observer.until(lambda: observer.reaches(PEER))


@pytest.mark.slow
def test_an_inbound_connection_is_watched_as_well(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)})
    observer.watch(PEER)
    daemon = processes.daemon(PEER, port, calls=observer.port)
    assert observer.until(lambda: observer.reaches(PEER))
    assert observer.count("dialled") == 0

    daemon.kill()
    assert observer.until(lambda: observer.evidence)
    assert set(observer.evidence) == {REFUSED}


@pytest.mark.slow
def test_one_that_ends_while_its_daemon_lives_is_dialled_and_no_evidence(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)})
    observer.watch(PEER)
    caller = processes.daemon(PEER, free_port(), calls=observer.port)
    assert observer.until(lambda: observer.reaches(PEER))
    processes.daemon(PEER, port)
    assert observer.until(lambda: listens(port))

    caller.kill()
    assert observer.until(lambda: observer.count("connections-out"))
    assert observer.evidence == []


def listens(port: int) -> bool:
    with closing(socket.socket()) as probe:
        return probe.connect_ex((HOST, port)) == 0


@pytest.mark.slow
def test_a_connection_that_this_node_closes_is_no_evidence(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)}, Limits(idle_timeout=0.3))
    daemon = processes.daemon(PEER, port)
    observer.watch(PEER)
    assert observer.dials(PEER)

    assert observer.until(lambda: observer.count("connections-out") == 0)
    processes.kill(daemon)
    assert not observer.until(lambda: observer.evidence or observer.count("dialled"), seconds=0.3)


@pytest.mark.slow
def test_a_host_that_falls_silent_after_its_daemon_went_down_is_reported(processes: Processes, port: int) -> None:
    observer, daemon = reached(processes, port)
    processes.kill(daemon)
    assert observer.until(lambda: REFUSED in observer.evidence)

    processes.black_hole(port)
    observer.sent.clear()
    assert observer.until(lambda: SILENT in observer.evidence)


@pytest.mark.slow
def test_a_held_message_is_sent_over_a_new_inbound_connection(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)})
    observer.stop_clock()
    observer.write_to(PEER)
    assert observer.count("messages-out") == 0

    processes.daemon(PEER, free_port(), calls=observer.port)
    assert observer.until(lambda: observer.reaches(PEER))
    observer.write_to(PEER)
    assert observer.count("messages-out") == 2


@pytest.mark.slow
@pytest.mark.parametrize(("channel", "late_messages"), [(m.Channel.JOIN, 0), (m.Channel.MEMBERSHIP, 1)])
def test_a_held_request_to_join_ends_with_its_mesh_but_a_farewell_is_still_sent(
    processes: Processes, port: int, channel: m.Channel, late_messages: int
) -> None:
    observer, curve = processes.observer({PEER: at(port)}), x25519_public(PEER.curve)
    observer.stop_clock()
    observer.handle(m.Dial("other", curve, at(port)))
    observer.handle(m.SendNonMember("other", channel, curve, b"held"))
    observer.handle(m.MeshStopped("other"))

    processes.daemon(PEER, free_port(), calls=observer.port)
    assert observer.until(lambda: observer.reaches(PEER))
    observer.write_to(PEER)
    assert observer.count("messages-out") == late_messages + 1


@pytest.mark.slow
def test_a_single_report_of_this_hosts_address_makes_it_dial_another_peer(processes: Processes, port: int) -> None:
    other = HOME.founder("other")
    observer = processes.observer({PEER: at(port), other: at(free_port())})
    processes.daemon(PEER, port)
    assert observer.dials(PEER)
    assert observer.count("dialled") == 1

    observer.sent += observer.actor._handle_events(
        (AddressReported(x25519_public(PEER.curve), bytes([192, 0, 2, 7])),), time.monotonic()
    )
    assert set(observer.actor.transport.dialled()) == {x25519_public(node.curve) for node in (PEER, other)}


def test_the_actor_asks_to_be_woken_for_each_attempt_and_each_held_message(processes: Processes, port: int) -> None:
    observer = processes.observer({PEER: at(port)}, Limits(connect_timeout=0.5))
    # All periodic timers start again at this time.
    actor, now = observer.actor, time.monotonic() + 100

    def wakes_after(message: object, now: float) -> float | None:
        actor.handle(message, now)
        # libzmq's thread reports each step of an attempt, and the actor wants to read such an event at once.
        for _ in range(10):
            actor.settle(now)
            if actor.next_deadline() != now:
                break
        return actor.next_deadline()

    processes.black_hole(port)
    assert wakes_after(m.SendMember(HOME.id, m.Channel.HEARTBEAT, PEER.key, b"beat"), now) == now + 0.5
    wakeups = [now + 0.5]
    while wakeups[-1] < now + HOLD_SECONDS:
        assert actor.dispatcher.unanswered == 0
        wakeups.append(wakes_after(m.Tick(), wakeups[-1]))
        assert wakeups[-1] > wakeups[-2]
    wakes_after(m.Tick(), wakeups[-1])
    assert (wakeups[-1], actor.dispatcher.unanswered) == (now + HOLD_SECONDS, 1)
