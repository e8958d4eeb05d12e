"""The deterministic runtime: equal seeds give equal runs, and an error comes with its time and its actor."""

import os
import subprocess
import sys
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

import pytest

from actors.runtime.address import ActorKind
from actors.runtime.inbox import MAX_INBOX_MESSAGES
from actors.runtime.virtual import VirtualRuntime, describe
from actors.runtime.wiring import ActorRegistry
from scenarios.simulated.simulation import World
from smeg import messages as m
from tests.actors.mailboxes import registry_of
from tests.actors.virtual_probe import Probe, started

SCRIPT = """
import sys
from scenarios.simulated.simulation import World
world = World(int(sys.argv[1]), 4)
world.start()
world.form()
world.run(5.0)
print(world.runtime.trace, world.runtime.delivered)
"""
ROOT = Path(__file__).parents[3]


def disarm(probe: Probe, at: float = 0.0) -> Callable[[object, float], Iterable[object]]:
    """Returns a handler that turns the timer off from this time on."""

    def does(message: object, now: float) -> Iterable[object]:
        if now >= at:
            probe.deadline = None
        return []

    return does


def trace(seed: int, hash_seed: str) -> str:
    """The trace of a run in a process of its own."""
    command, environment = [sys.executable, "-c", SCRIPT, str(seed)], {**os.environ, "PYTHONHASHSEED": hash_seed}
    return subprocess.check_output(command, cwd=ROOT, env=environment, text=True, timeout=60)


@pytest.mark.slow
def test_equal_seeds_give_equal_traces_in_two_processes() -> None:
    one = trace(1, "1")
    assert len(one.split()[0]) == 32
    assert trace(1, "4242") == one


def test_another_seed_gives_another_trace() -> None:
    worlds = [World(seed, 1) for seed in (1, 2)]
    for world in worlds:
        world.start()
    assert worlds[0].runtime.trace != worlds[1].runtime.trace


def test_events_run_in_the_order_of_their_times_and_then_in_the_order_in_which_they_were_added() -> None:
    runtime, ran = VirtualRuntime(1), list[str]()
    for time, name in ((2.0, "z"), (1.0, "y"), (2.0, "a"), (2.0001, "b"), (2.0, "m")):
        runtime.at(time, partial(ran.append, name))
    runtime.run(2.0)
    assert ran == ["y", "z", "a", "m"]


def test_messages_of_several_senders_come_in_an_order_that_follows_from_the_seed() -> None:
    def order(seed: int) -> list[str]:
        runtime = VirtualRuntime(seed)
        host = runtime.host("a")
        came: list[str] = []

        def note(name: str) -> Callable[[object, float], Iterable[object]]:
            def does(message: object, now: float) -> Iterable[object]:
                came.append(name)
                return []

            return does

        for number in range(8):
            _, address = started(host, does=note(f"probe{number}"), mesh=f"mesh{number}")
            address.tell(m.HostnameResolved())
        runtime.run(1.0)
        return came

    assert order(1) == order(1)
    assert len({tuple(order(seed)) for seed in range(5)}) > 1
    assert sorted(order(1)) == sorted(order(2))


def test_messages_of_one_sender_keep_their_order() -> None:
    runtime = VirtualRuntime(5)
    probe, address = started(runtime.host("a"))
    sent = [m.ForgetMesh(str(number)) for number in range(100)]
    for message in sent:
        address.tell(message)
    runtime.run(1.0)
    assert probe.got == sent
    assert probe.settled < 5, "it settles when the inbox is drained, not after every message"


def test_an_actor_whose_inbox_is_never_empty_still_runs_its_timers_and_reports() -> None:
    runtime, settled = VirtualRuntime(5), []

    def does(message: object, now: float) -> Iterable[object]:
        if len(probe.got) <= 100:
            address.tell(message)
            settled.append(probe.settled)
        return []

    probe, address = started(runtime.host("a"), does=does)
    for number in range(10):
        address.tell(m.ForgetMesh(str(number)))
    runtime.run(1.0)
    assert 8 <= settled[-1] <= 10, "once for each ten messages"


def test_time_jumps_to_the_next_deadline_and_nowhere_else() -> None:
    runtime = VirtualRuntime(1)
    probe, _ = started(runtime.host("a"))
    probe.deadline = 12.5
    runtime.run(12.4)
    assert (runtime.time, probe.got) == (12.4, [])
    probe.does = disarm(probe)
    runtime.run(100.0)
    assert (probe.got, probe.at, runtime.time) == ([m.Tick()], [12.5], 100.0)


def test_a_run_ends_between_two_instants_when_the_condition_holds() -> None:
    runtime = VirtualRuntime(1)
    rung: list[float] = []
    for at in (1.0, 2.0, 3.0):
        runtime.at(at, partial(rung.append, at))
    assert runtime.run(10.0, lambda: 2.0 in rung)
    assert (runtime.time, rung) == (2.0, [1.0, 2.0])
    assert not runtime.run(2.5, lambda: 3.0 in rung)


def test_a_failing_actor_fails_the_run_and_its_name_time_and_seed_are_told() -> None:
    runtime = VirtualRuntime(77)
    host = runtime.host("host9")
    probe, address = started(host, does=lambda message, now: [][0], mesh="abc")
    runtime.at(3.25, lambda: address.tell(m.HostnameResolved()))
    with pytest.raises(RuntimeError, match=r"routing-table@abc on host9 failed at 3\.250 s, seed 77") as failed:
        runtime.run(10.0)
    assert isinstance(failed.value.__cause__, IndexError)
    assert probe.closed == 1, "what it held is let go of, also after a failure"


def test_a_run_about_failures_goes_on() -> None:
    runtime = VirtualRuntime(77)
    runtime.tolerant = True
    host = runtime.host("host9")
    _, bad = started(host, does=lambda message, now: [][0])
    good, address = started(host)
    bad.tell(m.HostnameResolved())
    address.tell(m.HostnameResolved())
    runtime.run(1.0)
    assert not bad.alive
    assert good.got == [m.HostnameResolved()]


def test_a_deadline_that_stays_in_the_past_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.runtime.virtual.MAX_EVENTS_AT_ONCE", 1000)
    runtime = VirtualRuntime(3)
    probe, _ = started(runtime.host("a"))
    probe.deadline = -1.0
    with pytest.raises(RuntimeError, match=r"time stands still at 0\.000 s, seed 3: a deadline lies in the past"):
        runtime.run(5.0)


@pytest.mark.parametrize("offset", [0.1, 1e6 / 3, 12345.678, 1e9 / 7])
def test_a_clock_that_began_elsewhere_rings_no_timer_early(offset: float) -> None:
    """If rounding makes a timer fire early once, it does so for ever: the actor asks for the same time again."""
    runtime = VirtualRuntime(1)
    host = runtime.host("a")
    runtime.run(offset)
    host.offset = offset
    probe, _ = started(host)
    probe.deadline = host.now() + 0.3

    def tick(message: object, now: float) -> Iterable[object]:
        assert probe.deadline is not None
        if now >= probe.deadline:
            probe.deadline = now + 0.3
        return []

    probe.does = tick
    runtime.run(offset + 300.0)
    assert 990 <= len(probe.got) <= 1001


def test_a_deadline_that_moves_later_rings_at_the_later_time_too() -> None:
    runtime = VirtualRuntime(1)
    probe, address = started(runtime.host("a"))
    probe.deadline = 1.0
    runtime.run(0.5)
    probe.deadline = 4.0
    address.tell(m.HostnameResolved())
    probe.does = disarm(probe, 4.0)
    runtime.run(10.0)
    assert probe.at[-1] == 4.0
    assert len(probe.at) <= 3


def test_an_actor_that_fails_is_closed_and_handles_no_more_and_its_supervisor_hears_why() -> None:
    runtime = VirtualRuntime(1)
    runtime.tolerant = True
    host = runtime.host("a")
    seen: list[str] = []
    vars(host)["failed"] = lambda name, failure: seen.append(f"{name}: {failure!r}")
    supervisor, above = started(host)

    def fail(message: object, now: float) -> Iterable[object]:
        if isinstance(message, m.HostnameResolved):
            raise ValueError("of purpose")
        return []

    probe, address = started(host, does=fail, mesh="abc")
    probe.supervisor = above
    for message in (m.ForgetMesh("first"), m.HostnameResolved(), m.ForgetMesh("never")):
        address.tell(message)
    runtime.run(1.0)
    assert probe.got == [m.ForgetMesh("first"), m.HostnameResolved()]
    assert (probe.closed, address.alive, address.waiting) == (1, False, 0)
    (failed,) = supervisor.got
    assert isinstance(failed, m.ActorFailed)
    assert failed.problem.message == "routing-table@abc failed: ValueError: of purpose"
    assert seen == ["routing-table@abc: ValueError('of purpose')"]


def test_an_actor_that_fails_while_it_lets_go_still_says_that_it_has_ended() -> None:
    runtime = VirtualRuntime(1)
    runtime.tolerant = True
    host = runtime.host("a")
    supervisor, above = started(host)
    probe, address = started(host)
    probe.supervisor = above
    vars(probe)["close"] = lambda: [][0]
    address.tell(m.Stop())
    runtime.run(1.0)
    assert supervisor.got == [m.ActorStopped(probe.name, 0)]
    assert not address.alive


def test_messages_to_the_dead_are_harmless() -> None:
    runtime = VirtualRuntime(1)
    probe, address = started(runtime.host("a"))
    address.tell(m.HostnameResolved())
    address.tell(m.Stop())
    runtime.run(1.0)
    assert not address.alive
    assert (probe.got, probe.closed) == ([m.HostnameResolved()], 1)
    address.tell(m.HostnameResolved())
    address.tell(m.Stop())
    runtime.run(2.0)
    assert (probe.got, probe.closed) == ([m.HostnameResolved()], 1)


def test_a_full_inbox_drops_and_counts_but_never_the_order_to_end() -> None:
    runtime = VirtualRuntime(1)
    runtime.tracing = False
    probe, address = started(runtime.host("a"))
    for _ in range(MAX_INBOX_MESSAGES + 50):
        address.tell(m.HostnameResolved())
    # One place in the inbox is taken by the directory, which came first.
    assert address.dropped == 51
    address.tell(m.Stop())
    runtime.run(1.0)
    assert len(probe.got) == MAX_INBOX_MESSAGES - 1
    assert not address.alive


def test_a_crash_runs_no_hook_and_drops_the_waiting_messages() -> None:
    runtime = VirtualRuntime(1)
    host, other = runtime.host("a"), runtime.host("b")
    probe, address = started(host)
    survivor, _ = started(other)
    survivor.deadline = 7.0
    survivor.does = disarm(survivor)
    probe.deadline = 5.0
    runtime.run(1.0)
    address.tell(m.HostnameResolved())
    runtime.at(3.0, lambda: address.tell(m.HostnameResolved()))
    host.crash()
    runtime.run(10.0)
    assert (probe.got, probe.closed, address.alive) == ([], 0, False)
    assert survivor.at == [7.0]
    again, address = started(host)
    address.tell(m.HostnameResolved())
    runtime.run(11.0)
    assert again.got == [m.HostnameResolved()]


def test_a_message_that_comes_before_the_directory_waits_for_it() -> None:
    runtime = VirtualRuntime(1)
    host = runtime.host("a")
    probe = Probe(host)
    address = host.start(probe)
    address.tell(m.ForgetMesh("first"))
    address.tell(m.ForgetMesh("second"))
    runtime.run(1.0)
    assert probe.got == []
    address.tell(ActorRegistry(1, {}, {}))
    address.tell(m.ForgetMesh("third"))
    runtime.run(2.0)
    assert [message.mesh for message in probe.got] == ["first", "second", "third"]


def test_an_older_directory_is_ignored_and_new_actors_get_the_snapshots() -> None:
    runtime = VirtualRuntime(1)
    host = runtime.host("a")
    teller, tell = started(host)
    devices = [started(host, mesh=f"mesh{number}") for number in range(3)]
    slots = {(ActorKind.WIREGUARD_DEVICE, f"mesh{number}"): address for number, (_, address) in enumerate(devices)}
    snapshots = {f"mesh{number}": m.RoutesChanged(f"mesh{number}", ()) for number in range(3)}
    teller.does = lambda message, now: [snapshots[message.mesh]]
    tell.tell(registry_of(2, slots))
    for mesh in snapshots:
        tell.tell(m.ForgetMesh(mesh))
    runtime.run(1.0)
    late, address = started(host, mesh="mesh0")
    tell.tell(registry_of(3, {**slots, (ActorKind.WIREGUARD_DEVICE, "mesh0"): address}))
    tell.tell(ActorRegistry(1, {}, {}))
    runtime.run(2.0)
    assert late.got == [snapshots["mesh0"]], "each mesh's own snapshot is kept, not only the last of its kind"
    assert [device.got for device, _ in devices] == [[snapshot] for snapshot in snapshots.values()]


def test_a_trace_holds_no_secret_and_does_not_depend_on_the_order_of_sets() -> None:
    request = m.Request(1, "join-mesh", {"token": "smeg1.very-secret"})
    assert "very-secret" not in describe(request)
    keys = [bytes([number]) for number in range(50)]
    assert describe(frozenset(keys)) == describe(frozenset(reversed(keys)))
    assert describe({"a": 1, "b": 2}) == describe({"b": 2, "a": 1})
