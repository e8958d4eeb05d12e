"""An actor that does not get on is found. A slow actor and a suspended machine raise no alarm."""

import threading
from types import SimpleNamespace

import pytest

from actors.control.stuck_actors import CHECK_SECONDS, MAX_WAIT_SECONDS, StuckActors
from actors.runtime.address import ActorKind, CurrentMessage
from actors.runtime.threads import ThreadedRuntime
from actors.runtime.wiring import ActorRegistry
from smeg import messages as m
from smeg.edges.firewalls import nftables
from smeg.util.schedule import Schedule
from tests.actors.thread_probe import Probe
from tests.helpers.nodes import wait_for

SLOT = ActorKind.WIREGUARD_DEVICE, "0123456789abcdef"
DAY = 86_400


def first_alarm(work_at, times=range(3600)) -> tuple[float, str] | None:
    """`work_at` gives the number of the actor's message and the processor time of its thread, for a time."""
    stuck = StuckActors()
    for now in times:
        number, cpu_seconds = work_at(now)
        stuck.act(
            {SLOT: SimpleNamespace(actor_id=1, current_message=CurrentMessage(number, "Tick", cpu_seconds))},
            Schedule(now),
        )
        if stuck.found:
            return now, stuck.found[0]
    return None


@pytest.mark.parametrize(
    ("work_at", "seconds", "symptom"),
    [
        (lambda now: (1, 500.0), 60, "it has waited for more than 60 s"),
        (lambda now: (1, 500.0 + min(now, 30)), 90, "it has waited for more than 60 s"),
        (lambda now: (1, 500.0 + now), 300, "it has used the CPU for more than 300 s"),
        (lambda now: (1, 500.0 + now / 1000), 600, "it has hardly run for 600 s"),
    ],
    ids=["blocked", "blocked-later", "endless-loop", "endless-polling"],
)
def test_an_actor_that_does_not_get_on_is_named(work_at, seconds: int, symptom: str) -> None:
    assert first_alarm(work_at) == (seconds, f"the actor device@01234567 is stuck in the message Tick: {symptom}")


@pytest.mark.parametrize(
    "work_at",
    [
        lambda now: (now, now),
        lambda now: (now // 240, now),
        lambda now: (1, now / 50),
        lambda now: (now // 500, now // nftables.TIMEOUT_SECONDS / 1000),
    ],
    ids=["always-busy", "slow-processor", "throttled", "slowest-calls-in-a-row"],
)
def test_an_actor_that_is_slow_but_gets_on_is_not_stuck(work_at) -> None:
    assert first_alarm(work_at) is None


def test_the_time_in_which_the_machine_is_suspended_does_not_count() -> None:
    times = [*range(10), *range(DAY, DAY + 3600)]
    assert first_alarm(lambda now: (1, 0.0), times)[0] == DAY + MAX_WAIT_SECONDS - CHECK_SECONDS


def test_a_real_thread_is_stuck_while_it_is_blocked_and_not_while_it_is_idle() -> None:
    runtime, go_on, stuck = ThreadedRuntime(), threading.Event(), StuckActors()
    blocked, idle = Probe(runtime), Probe(runtime)
    blocked.does = lambda message, now: go_on.wait() and []
    actors = {SLOT: runtime.start(blocked), (ActorKind.STORE, ""): runtime.start(idle)}
    times = iter(range(0, 1000 * DAY, DAY))

    def found() -> list[str]:
        stuck.act(actors, Schedule(next(times)))
        return stuck.found

    for message in (ActorRegistry(1, {}, {}), m.HostnameResolved()):
        idle.address.tell(message)
        blocked.address.tell(message)
    try:
        waited = "the actor device@01234567 is stuck in the message HostnameResolved: it has waited for more than 60 s"
        wait_for("the blocked actor is found", lambda: found() == [waited], 10)
        go_on.set()
        wait_for("the message is done", lambda: blocked.address.current_message is None, 10)
        assert not found()
    finally:
        go_on.set()
        for address in actors.values():
            address.tell(m.Stop())
