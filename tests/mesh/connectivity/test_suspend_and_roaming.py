"""A sleep or a move is noticed once, and a host that is only slow has not slept."""

from ipaddress import ip_address

from actors.gossip.suspend_and_roaming import REPORTED_MOVE_INTERVAL, SuspendAndRoamingDetector
from smeg import messages as m
from smeg.model.timeouts import MAX_WAKE_UP_DELAY

SLEPT, MOVED = m.SleptOrMoved(has_slept=True, has_moved=False), m.SleptOrMoved(has_slept=False, has_moved=True)
SERVER, OTHER = b"s" * 32, b"o" * 32


def at_home() -> SuspendAndRoamingDetector:
    return SuspendAndRoamingDetector(["192.168.1.20"], suspended_seconds=500.0)


def reported(host, member, address, now=0.0):
    return host.address_reported(member, ip_address(address).packed, now)


def test_a_suspension_is_noticed_although_the_monotonic_clock_has_stood_still() -> None:
    host = at_home()
    assert [host.note_wake_up(1.0, 2.0, seconds) for seconds in (500.001, 503.0, 503.0)] == [None, SLEPT, None]


def test_a_daemon_that_was_stopped_has_slept_once_however_many_messages_wait() -> None:
    host = at_home()
    assert [host.note_wake_up(now, 2.0, 500.0) for now in (1.0, 62.0, 62.1)] == [None, SLEPT, None]


def test_a_daemon_that_is_idle_or_late_or_busy_has_not_slept() -> None:
    host = at_home()
    assert host.note_wake_up(100.0, 100.0, 500.0) is None
    assert not any(host.note_wake_up(101.0 + step * MAX_WAKE_UP_DELAY, 101.0, 500.0) for step in range(10))


def test_losing_and_gaining_an_address_are_moves() -> None:
    host = at_home()
    readings = (["192.168.1.20"], [], ["192.168.1.20"], ["10.0.0.7", "2001:db8::7"], ["2001:db8::7", "10.0.0.7"])
    assert list(map(host.addresses_read, readings)) == [None, MOVED, MOVED, MOVED, None]


def test_a_default_route_that_comes_back_or_takes_another_uplink_is_a_move() -> None:
    host = SuspendAndRoamingDetector(["192.168.1.20", "10.0.0.7"], 500.0, sources=["192.168.1.20"])
    sources = (["192.168.1.20"], [], ["192.168.1.20"], ["10.0.0.7"], ["10.0.0.7"])
    moves = [host.addresses_read(["192.168.1.20", "10.0.0.7"], each) for each in sources]
    assert moves == [None, None, MOVED, MOVED, None]


def test_the_router_has_moved_if_the_same_member_sees_another_address() -> None:
    host = at_home()
    assert not reported(host, SERVER, "198.51.100.1")
    assert not reported(host, SERVER, "2001:db8::1")
    assert not reported(host, OTHER, "192.168.1.20")
    assert not reported(host, SERVER, "198.51.100.1")
    assert reported(host, SERVER, "198.51.100.2") == MOVED


def test_a_move_of_the_host_is_not_noticed_again_when_members_see_it() -> None:
    host = at_home()
    reported(host, SERVER, "198.51.100.1")
    host.addresses_read(["10.0.0.7"])
    assert not reported(host, SERVER, "198.51.100.2")


def test_a_nat_that_gives_each_connection_another_address_causes_few_moves() -> None:
    host = at_home()
    seconds = range(int(3 * REPORTED_MOVE_INTERVAL))
    assert sum(reported(host, SERVER, f"198.51.100.{now}", now) == MOVED for now in seconds) == 3
