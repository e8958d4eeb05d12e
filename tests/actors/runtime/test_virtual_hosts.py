"""Simulated machines that stop, resume, and have clocks that drift."""

from collections.abc import Callable, Iterable

import pytest

from actors.runtime.address import Address
from actors.runtime.virtual import VirtualHost, VirtualRuntime
from smeg import messages as m
from tests.actors.virtual_probe import Probe, started


def ticking(probe: Probe, every: float) -> Callable[[object, float], Iterable[object]]:
    """Returns a handler that sets the timer again whenever it has fired."""

    def does(message: object, now: float) -> Iterable[object]:
        if probe.deadline is None or now >= probe.deadline:
            probe.deadline = now + every
        return []

    return does


def clock(host: VirtualHost, every: float = 1.0) -> tuple[Probe, Address]:
    probe, address = started(host)
    probe.deadline = every
    probe.does = ticking(probe, every)
    return probe, address


# Hosts that stand still.


def test_a_stopped_host_handles_nothing_and_has_all_its_messages_and_one_tick_when_it_goes_on() -> None:
    runtime = VirtualRuntime(1)
    host = runtime.host("a")
    probe, address = clock(host)
    runtime.run(3.5)
    assert probe.at == [1.0, 2.0, 3.0]
    host.stop()
    runtime.at(5.0, lambda: address.tell(m.ForgetMesh("first")))
    runtime.at(6.0, lambda: address.tell(m.ForgetMesh("second")))
    runtime.run(10.25)
    assert len(probe.got) == 3
    host.resume()
    runtime.run(10.25)
    assert probe.at[3:] == [10.25] * 3
    assert probe.got[3:] == [m.Tick(), m.ForgetMesh("first"), m.ForgetMesh("second")]
    runtime.run(12.0)
    assert probe.at[6:] == [11.25]


def test_a_message_that_waited_when_its_host_was_stopped_is_handled_afterwards_and_others_go_on() -> None:
    runtime = VirtualRuntime(1)
    host, other = runtime.host("a"), runtime.host("b")
    probe, address = started(host)
    running, elsewhere = started(other)
    runtime.run(1.0)
    for target in (address, elsewhere):
        target.tell(m.HostnameResolved())
    host.stop()
    runtime.run(2.0)
    assert (probe.got, running.got) == ([], [m.HostnameResolved()])
    host.resume()
    host.resume()
    runtime.run(3.0)
    assert (probe.got, running.got) == ([m.HostnameResolved()], [m.HostnameResolved()])


def test_a_host_that_crashes_while_it_stands_still_can_start_again() -> None:
    runtime = VirtualRuntime(1)
    host = runtime.host("a")
    probe, address = started(host)
    host.stop()
    address.tell(m.HostnameResolved())
    host.crash()
    again, address = started(host)
    address.tell(m.HostnameResolved())
    host.resume()
    runtime.run(1.0)
    assert (probe.got, again.got) == ([], [m.HostnameResolved()])


# Clocks.


@pytest.mark.parametrize("rate", [0.9, 0.99999, 1.00001, 1.25])
def test_a_clock_that_drifts_goes_on_from_where_it_was_at_its_own_rate(rate: float) -> None:
    runtime = VirtualRuntime(1)
    host, exact = runtime.host("a"), runtime.host("b")
    probe, _ = clock(host)
    beside, _ = clock(exact)
    runtime.run(100.5)
    host.drift(rate)
    assert host.now() == pytest.approx(100.5)
    runtime.run(300.6)
    assert host.now() == pytest.approx(100.5 + 200.1 * rate)
    assert len(probe.at) == int(host.now())
    assert all(b - a == pytest.approx(1.0) for a, b in zip(probe.at, probe.at[1:], strict=False)), "by its own clock"
    assert len(beside.at) == 300


def test_a_timer_that_was_wound_before_the_clock_went_slower_does_not_ring_early() -> None:
    runtime = VirtualRuntime(1)
    host = runtime.host("a")
    probe, _ = started(host)
    probe.deadline = 10.0
    runtime.run(2.0)
    host.drift(0.5)

    def does(message: object, now: float) -> Iterable[object]:
        assert now >= 10.0
        probe.deadline = None
        return []

    probe.does = does
    runtime.run(17.9)
    assert probe.got == []
    runtime.run(18.1)
    assert probe.got == [m.Tick()]
