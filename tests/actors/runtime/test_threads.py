"""The production runtime with real threads and real clocks. No test here sleeps: every wait is for an event."""

import os
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial

import pytest

from actors.runtime.address import ActorKind, Address
from actors.runtime.inbox import MAX_INBOX_MESSAGES
from actors.runtime.threads import ThreadedRuntime
from actors.runtime.wiring import ActorRegistry
from smeg import messages as m
from smeg.errors import LocalError
from tests.actors.thread_probe import TIMEOUT, Probe

Start = Callable[..., tuple[Probe, Address]]


@pytest.fixture(name="pipe")
def _pipe() -> Iterator[tuple[int, int]]:
    """The two ends of a pipe, for reading and for writing. They are closed after the actors have ended."""
    ends = os.pipe()
    yield ends
    for end in ends:
        os.close(end)


@pytest.fixture(name="start")
def _start(pipe: tuple[int, int]) -> Iterator[Start]:
    """A function that starts actors. All of them are stopped at the end."""
    runtime = ThreadedRuntime()
    probes: list[Probe] = []

    def begin(supervisor: Address | None = None, actor_id: int = 0, kind=Probe.kind) -> tuple[Probe, Address]:
        probe = Probe(runtime)
        probe.kind = kind
        probe.supervisor, probe.address.actor_id = supervisor, actor_id
        probes.append(probe)
        address = runtime.start(probe)
        address.tell(ActorRegistry(1, {}, {}))
        return probe, address

    yield begin
    for probe in probes:
        probe.address.tell(m.Stop())
    for probe in probes:
        assert probe.closed.wait(TIMEOUT)


def watching(probe: Probe, descriptor: int) -> Callable[[object, float], Iterable[object]]:
    """Returns a handler that watches the descriptor from the first message on, and reads one byte whenever it can."""

    def does(message: object, now: float) -> Iterable[object]:
        if isinstance(message, m.Readable):
            os.read(descriptor, 1)
        elif not probe.got:
            probe.address.watch((descriptor,))
        return []

    return does


def has(probe: Probe, number: int) -> bool:
    return len(probe.got) == number


def test_a_timer_fires_at_about_its_time_and_once(start: Start) -> None:
    probe, address = start()
    fired: list[float] = []

    def does(message: object, now: float) -> Iterable[object]:
        probe.deadline = now + 0.15 if isinstance(message, m.HostnameResolved) else None
        if isinstance(message, m.Tick):
            fired.append(now)
        return []

    probe.does = does
    began = time.monotonic()
    address.tell(m.HostnameResolved())
    assert probe.wait(lambda: bool(fired))
    assert fired[0] - began >= 0.149
    address.tell(m.ForgetMesh("last"))
    assert probe.wait(lambda: probe.count(m.ForgetMesh) == 1)
    assert len(fired) == 1


def test_messages_do_not_keep_a_timer_from_firing(start: Start) -> None:
    probe, address = start()
    end = threading.Event()

    def does(message: object, now: float) -> Iterable[object]:
        if probe.count(m.HostnameResolved) == 10:
            probe.deadline = now + 0.1
        if isinstance(message, m.Tick):
            end.set()
        elif not end.is_set():
            address.tell(m.HostnameResolved())
        return []

    probe.does = does
    address.tell(m.HostnameResolved())
    assert end.wait(TIMEOUT)


def test_a_deadline_that_stays_in_the_past_does_not_starve_the_messages(start: Start) -> None:
    probe, address = start()
    probe.deadline = 0.0
    for _ in range(200):
        address.tell(m.HostnameResolved())
    assert probe.wait(lambda: probe.count(m.HostnameResolved) == 200)
    assert probe.wait(lambda: probe.count(m.Tick) > 0)


def test_a_deadline_that_stays_in_the_past_does_not_starve_the_descriptors(start: Start, pipe: tuple[int, int]) -> None:
    probe, address = start()
    probe.deadline = 0.0
    probe.does = watching(probe, pipe[0])
    address.tell(m.HostnameResolved())
    os.write(pipe[1], b"x")
    assert probe.wait(lambda: probe.count(m.Readable) == 1)


def test_many_messages_and_a_deadline_in_the_past_do_not_pile_up_ticks(start: Start) -> None:
    probe, address = start()
    probe.deadline = 0.0
    for _ in range(500):
        address.tell(m.HostnameResolved())
    assert probe.wait(lambda: probe.count(m.HostnameResolved) == 500)
    assert probe.wait(lambda: probe.count(m.Tick) > 0)
    probe.deadline = None
    address.tell(m.ForgetMesh("last"))
    assert probe.wait(lambda: probe.count(m.ForgetMesh) == 1)
    ticks = probe.count(m.Tick)
    address.tell(m.ForgetMesh("very last"))
    assert probe.wait(lambda: probe.count(m.ForgetMesh) == 2)
    assert probe.count(m.Tick) <= ticks + 1


def test_a_deadline_that_is_cancelled_sends_no_tick(start: Start) -> None:
    (probe, address), (other, beside) = start(), start()
    deadline = probe.deadline = time.monotonic() + 0.3
    address.tell(m.ForgetMesh("first"))
    address.tell(m.ForgetMesh("after the timer was set"))
    assert probe.wait(lambda: probe.count(m.ForgetMesh) == 2)
    probe.deadline = None
    address.tell(m.ForgetMesh("second"))
    address.tell(m.ForgetMesh("after the timer was cancelled"))
    assert probe.wait(lambda: probe.count(m.ForgetMesh) == 4)
    was_too_late = time.monotonic() >= deadline
    other.deadline = deadline + 0.05
    other.does = lambda message, now: vars(other).update(deadline=None) or [] if isinstance(message, m.Tick) else []
    beside.tell(m.HostnameResolved())
    assert other.wait(lambda: other.count(m.Tick) == 1)
    assert probe.count(m.Tick) == 0 or was_too_late


def test_a_watched_descriptor_becomes_readable_beside_messages_and_timers(start: Start, pipe: tuple[int, int]) -> None:
    (probe, address), (other, _) = start(), start()
    reads, writes = pipe
    read: list[bytes] = []

    def does(message: object, now: float) -> Iterable[object]:
        if isinstance(message, m.ForgetMesh):
            probe.address.watch((reads,))
            probe.deadline = now + 0.05
        elif isinstance(message, m.Readable):
            read.append(os.read(reads, 1))
        elif isinstance(message, m.Tick):
            probe.deadline = None
        return []

    probe.does = does
    address.tell(m.ForgetMesh(""))
    assert probe.wait(lambda: probe.count(m.Tick) == 1)
    for number in range(100):
        os.write(writes, b"%d" % (number % 10))
        address.tell(m.HostnameResolved())
    assert probe.wait(lambda: probe.count(m.Readable) == 100 and probe.count(m.HostnameResolved) == 100)
    assert read == [b"%d" % (number % 10) for number in range(100)]
    assert {message for message in probe.got if isinstance(message, m.Readable)} == {m.Readable(frozenset({reads}))}
    assert len(probe.threads) == 1, "one thread alone touches the sockets"
    assert other.got == []


def test_a_message_reaches_an_actor_that_waits_for_its_descriptors(start: Start, pipe: tuple[int, int]) -> None:
    probe, address = start()
    probe.does = watching(probe, pipe[0])
    for number in range(1, 50):
        address.tell(m.ForgetMesh(""))
        assert probe.wait(partial(has, probe, number))


def test_a_descriptor_that_is_always_readable_does_not_starve_the_messages(start: Start, pipe: tuple[int, int]) -> None:
    probe, address = start()
    os.write(pipe[1], b"nobody reads this")

    def does(message: object, now: float) -> Iterable[object]:
        if isinstance(message, m.ForgetMesh):
            probe.address.watch((pipe[0],))
        return []

    probe.does = does
    address.tell(m.ForgetMesh(""))
    for _ in range(50):
        address.tell(m.HostnameResolved())
    assert probe.wait(lambda: probe.count(m.HostnameResolved) == 50)
    assert probe.wait(lambda: probe.count(m.Readable) > 1)


def test_a_descriptor_that_was_closed_and_opened_again_is_watched_again(start: Start) -> None:
    """The kernel gives the lowest free number to the next file, so another file often has the number of the last."""
    probe, address = start()
    pipes = [os.pipe2(os.O_NONBLOCK)]

    def replace(message: object, now: float) -> Iterable[object]:
        if isinstance(message, m.Readable):
            try:
                os.read(pipes[-1][0], 1)
            except BlockingIOError:
                return []
            for end in pipes[-1]:
                os.close(end)
            pipes.append(os.pipe2(os.O_NONBLOCK))
        probe.address.watch((pipes[-1][0],))
        return []

    probe.does = replace
    address.tell(m.HostnameResolved())
    assert probe.wait(lambda: bool(probe.got))
    for number in range(2, 20):
        os.write(pipes[-1][1], b"x")
        assert probe.wait(lambda number=number: len(pipes) == number)
    probe.address.watch(())
    for end in pipes[-1]:
        os.close(end)


def test_several_threads_may_tell_one_actor_and_nothing_is_lost_or_disordered(start: Start) -> None:
    probe, address = start()

    def tell(thread: int) -> None:
        for number in range(500):
            address.tell(m.Saved(str(thread), number))

    threads = [threading.Thread(target=tell, args=(number,)) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(TIMEOUT)
    assert probe.wait(lambda: probe.count(m.Saved) == 2000)
    for number in range(4):
        own = [
            message.request_id for message in probe.got if isinstance(message, m.Saved) and message.mesh == str(number)
        ]
        assert own == list(range(500))


@pytest.mark.slow
def test_a_full_inbox_drops_counts_and_still_accepts_states_and_a_stop(start: Start) -> None:
    probe, address = start()
    hold, held = threading.Event(), threading.Event()

    def does(message: object, now: float) -> Iterable[object]:
        held.set()
        assert hold.wait(TIMEOUT)
        return []

    probe.does = does
    address.tell(m.ForgetMesh("first"))
    assert held.wait(TIMEOUT)
    message = m.HostnameResolved()
    for _ in range(MAX_INBOX_MESSAGES + 30):
        address.tell(message)
    for why in ("older", "newer"):
        address.tell(m.RoleReason("mesh", why))
    assert address.dropped == 30
    address.tell(m.Stop())
    hold.set()
    assert probe.closed.wait(TIMEOUT)
    assert probe.count(m.HostnameResolved) == MAX_INBOX_MESSAGES
    assert probe.got[MAX_INBOX_MESSAGES + 1 :] == [m.RoleReason("mesh", "newer")]


def test_a_failing_actor_is_closed_logged_and_reported_to_its_supervisor(
    start: Start, caplog: pytest.LogCaptureFixture
) -> None:
    above, supervisor = start()
    probe, address = start(supervisor=supervisor, actor_id=7)

    def fail(message: object, now: float) -> Iterable[object]:
        raise LocalError("broken", "it broke", "mend it")

    probe.does = fail
    address.tell(m.HostnameResolved())
    assert above.wait(lambda: bool(above.got))
    (failed,) = above.got
    assert isinstance(failed, m.ActorFailed)
    assert (failed.name, failed.actor_id, failed.problem.code) == (probe.name, 7, "broken")
    assert probe.closed.is_set()
    assert not address.alive
    assert [vars(record)["fields"]["actor"] for record in caplog.records] == [probe.name]
    address.tell(m.HostnameResolved())


def test_when_one_fails_the_others_go_on(start: Start) -> None:
    (failing, fails), (other, goes_on) = start(), start()
    failing.does = lambda message, now: [][0]
    fails.tell(m.HostnameResolved())
    assert failing.closed.wait(TIMEOUT)
    goes_on.tell(m.HostnameResolved())
    assert other.wait(lambda: bool(other.got))
    assert not fails.alive


def test_an_actor_reports_its_end_after_it_has_closed(start: Start) -> None:
    above, supervisor = start()
    probe, address = start(supervisor=supervisor, actor_id=3)
    above.does = lambda message, now: [] if probe.closed.is_set() else [][0]
    address.tell(m.HostnameResolved())
    address.tell(m.Stop())
    assert above.wait(lambda: bool(above.got))
    assert above.got == [m.ActorStopped(probe.name, 3)]
    assert probe.got == [m.HostnameResolved()], "what came before the end is handled first"


@pytest.mark.parametrize("kind", [ActorKind.HEARTBEAT, ActorKind.PATHS])
def test_an_actor_runs_only_on_its_own_thread(start: Start, kind: ActorKind) -> None:
    (sender, _), (gossip, address) = start(kind=kind), start(kind=ActorKind.GOSSIP)
    sender.does = lambda message, now: address.tell(message) or []
    for number in range(1, 50):
        sender.address.tell(m.HostnameResolved())
        assert gossip.wait(partial(has, gossip, number))
    assert len(gossip.threads) == 1
    assert gossip.threads != sender.threads


def test_each_random_generator_has_its_own_seed() -> None:
    runtime = ThreadedRuntime()
    assert runtime.random("a").random() != runtime.random("a").random()
    assert runtime.entropy(32) != runtime.entropy(32)
    assert len(runtime.entropy(32)) == 32
