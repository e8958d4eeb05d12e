"""pykka runs the actors of the daemon: it delivers their messages, and ends them."""

import logging
import os
import threading
from collections.abc import Callable, Iterator
from typing import NoReturn

import pykka
import pytest

from actors.runtime.logs import JsonLines
from actors.runtime.threads import ActorThread, ThreadedRuntime
from actors.runtime.wiring import ActorRegistry
from smeg import messages as m
from tests.actors.thread_probe import TIMEOUT, Probe


class Running(Probe):
    """A probe that has been started, with the handles that pykka has made for it."""

    def __init__(self, supervisor: Probe | None = None) -> None:
        super().__init__(ThreadedRuntime())
        self.supervisor = supervisor.address if supervisor else None
        other_refs, other_threads = pykka.ActorRegistry.get_all(), threading.enumerate()
        self.runtime.start(self)
        (self.ref,) = set(pykka.ActorRegistry.get_by_class(ActorThread)).difference(other_refs)
        (self.thread,) = set(threading.enumerate()).difference(other_threads)
        self.ref.tell(ActorRegistry(1, {}, {}))

    def has_exited(self) -> bool:
        self.thread.join(TIMEOUT)
        return not self.thread.is_alive()


@pytest.fixture(name="supervisor")
def _supervisor() -> Iterator[Running]:
    supervisor = Running()
    yield supervisor
    supervisor.address.tell(m.Stop())
    assert supervisor.has_exited()


@pytest.fixture(name="actor")
def _actor(supervisor: Running) -> Iterator[Running]:
    actor = Running(supervisor)
    yield actor
    actor.address.tell(m.Stop())
    assert actor.has_exited()


def raising(failure: BaseException) -> Callable[..., NoReturn]:
    def does(*arguments: object) -> NoReturn:
        raise failure

    return does


def hold(actor: Running) -> threading.Event:
    """Keep the actor in its next message until the returned event is set."""
    go_on = threading.Event()
    actor.does = lambda message, now: go_on.wait(TIMEOUT) and []
    return go_on


def reports(supervisor: Running) -> list[object]:
    """Everything that the supervisor has been told so far."""
    assert supervisor.ref.stop(timeout=TIMEOUT)
    return supervisor.got


def test_a_message_told_through_pykka_reaches_the_actor(actor: Running) -> None:
    actor.ref.tell(m.ForgetMesh("by pykka"))
    actor.address.tell(m.ForgetMesh("by its address"))
    assert actor.wait(lambda: actor.got == [m.ForgetMesh("by pykka"), m.ForgetMesh("by its address")])


def test_a_stop_by_pykka_comes_after_earlier_messages_and_before_later_ones(
    actor: Running, supervisor: Running
) -> None:
    go_on = hold(actor)
    earlier = [m.ForgetMesh("first"), m.ForgetMesh("second")]
    for message in earlier:
        actor.ref.tell(message)
    stopped = actor.ref.stop(block=False)
    actor.ref.tell(m.ForgetMesh("too late"))
    go_on.set()
    assert stopped.get(timeout=TIMEOUT)
    assert actor.got == earlier
    assert actor.closed.is_set()
    assert reports(supervisor) == [m.ActorStopped(actor.name, 0)]


def test_an_actor_may_finish_its_work_before_pykka_stops_it(actor: Running) -> None:
    vars(actor)["end"] = lambda: None
    stopped = actor.ref.stop(block=False)
    actor.ref.tell(m.ForgetMesh("work"))
    assert actor.wait(lambda: bool(actor.got))
    assert not actor.closed.is_set()
    del vars(actor)["end"]
    actor.address.tell(m.Stop())
    assert stopped.get(timeout=TIMEOUT)


@pytest.mark.parametrize("fails", [False, True])
def test_all_who_wait_for_a_stop_are_answered(actor: Running, fails: bool) -> None:
    go_on = hold(actor)
    if fails:
        actor.does = lambda message, now: go_on.wait(TIMEOUT) and [][0]
    actor.ref.tell(m.HostnameResolved())
    stops = [actor.ref.stop(block=False) for _ in range(3)]
    go_on.set()
    assert all(stop.get(timeout=TIMEOUT) for stop in stops)


def test_ask_is_refused_at_once(actor: Running) -> None:
    with pytest.raises(AssertionError, match="`ask` is not supported"):
        actor.ref.ask(m.HostnameResolved(), block=False)


def test_messages_before_the_start_and_after_the_end_are_ignored() -> None:
    probe = Probe(ThreadedRuntime())
    probe.address.tell(m.ForgetMesh("too early"))
    probe.runtime.start(probe)
    for message in (ActorRegistry(1, {}, {}), m.ForgetMesh("in time"), m.Stop()):
        probe.address.tell(message)
    assert probe.closed.wait(TIMEOUT)
    probe.address.tell(m.ForgetMesh("too late"))
    assert (probe.got, probe.address.waiting) == ([m.ForgetMesh("in time")], 0)


def test_a_sender_is_not_hurt_when_only_pykka_knows_of_the_failure_yet(actor: Running, supervisor: Running) -> None:
    vars(actor.runtime)["failed"] = lambda name, failure: actor.address.tell(m.HostnameResolved())
    actor.does = raising(ValueError())
    actor.address.tell(m.HostnameResolved())
    assert actor.has_exited()
    assert [type(report) for report in reports(supervisor)] == [m.ActorFailed]


@pytest.mark.parametrize("kind", [ValueError, SystemExit, BaseException])
def test_a_failure_ends_only_its_actor_and_is_logged_once_without_secrets(
    actor: Running, supervisor: Running, caplog: pytest.LogCaptureFixture, kind: type[BaseException]
) -> None:
    caplog.set_level(logging.DEBUG)
    actor.does = raising(kind(b"private key", "smeg1.invitation"))
    actor.address.tell(m.HostnameResolved())
    assert actor.has_exited()
    assert actor.closed.is_set()
    (failed,) = reports(supervisor)
    assert isinstance(failed, m.ActorFailed)
    assert kind.__name__ in failed.problem.message
    (record,) = caplog.records
    assert record.name == "smeg"
    line = JsonLines().format(record)
    assert kind.__name__ in line
    assert "private key" not in line
    assert "invitation" not in line


@pytest.mark.parametrize("kind", [ValueError, SystemExit])
def test_an_actor_that_fails_to_close_is_logged_once_and_still_reports_its_end(
    actor: Running, supervisor: Running, caplog: pytest.LogCaptureFixture, kind: type[BaseException]
) -> None:
    vars(actor)["close"] = raising(kind())
    assert actor.ref.stop(timeout=TIMEOUT)
    assert reports(supervisor) == [m.ActorStopped(actor.name, 0)]
    assert [record.exc_info[0] for record in caplog.records] == [kind]


@pytest.mark.parametrize(("hook", "last"), [("on_stop", m.Stop()), ("on_failure", m.HostnameResolved())])
def test_an_exception_in_a_last_hook_is_logged(
    actor: Running, caplog: pytest.LogCaptureFixture, hook: str, last: object
) -> None:
    actor.does = raising(ValueError())
    vars(actor)[hook] = raising(KeyError())
    actor.address.tell(last)
    assert actor.has_exited()
    assert [record.exc_info[0] for record in caplog.records] == [KeyError]
    assert (actor.address.alive, actor.address.current_message) == (False, None)


@pytest.mark.parametrize("last", [m.Stop(), m.HostnameResolved()], ids=["stops", "failures"])
def test_restarts_leave_nothing_in_the_registry_of_pykka_and_no_descriptors(last: object) -> None:
    refs, descriptors = set(pykka.ActorRegistry.get_all()), os.listdir("/proc/self/fd")
    for _ in range(20):
        actor = Running()
        actor.does = raising(ValueError())
        actor.address.tell(last)
        assert actor.has_exited()
    assert set(pykka.ActorRegistry.get_all()) <= refs
    assert len(os.listdir("/proc/self/fd")) <= len(descriptors)
