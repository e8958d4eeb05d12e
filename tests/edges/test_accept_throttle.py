"""After too many new connections, the kernel ignores further ones for a moment."""

import pytest

from actors.gossip.edges.accept_throttle import PERIOD, AcceptThrottle
from actors.gossip.edges.limits import Limits
from smeg.util.schedule import Schedule
from tests.edges.transport_checks import greeted_connections
from tests.edges.transports import in_namespace
from tests.helpers.child_calls import call_in_child

IPV4 = "127.0.0.1", "127.0.0.2", "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5"
IPV6 = "::1", "2001:db8:0:1::1", "2001:db8:0:1::2", "2001:db8:0:2::1", "2001:db9:0:1::1", "2001:db8:0:3::1"


@pytest.mark.slow
@pytest.mark.parametrize("addresses", [IPV4, IPV6], ids=["ipv4", "ipv6"])
def test_a_source_is_ignored_before_all_are_and_only_for_a_period(addresses: tuple[str, ...]) -> None:
    server, one, same_source, two, three, four = addresses
    setup = " && ".join(["ip link set lo up", *(f"ip address add {each} dev lo nodad" for each in IPV6[1:])])
    rounds = [[one, one, same_source, two, three, four], [four, one]]
    greeted = call_in_child(greeted_connections, server, rounds, wrapper=in_namespace(setup))
    assert greeted == [[True, True, False, True, True, False], [True, True]]


def test_a_source_that_is_known_only_later_ends_the_block_of_all() -> None:
    throttle = AcceptThrottle(Limits(max_accepts=5, max_accepts_per_source=3))
    for _ in range(5):
        throttle.record_accepted(0.0)
    assert throttle._filtered is None
    for _ in range(3):
        throttle.record_notice("192.0.2.1", 0.0)
    assert throttle._filtered == ["192.0.2.1"]


def test_a_period_lasts_until_closed_connections_have_been_read() -> None:
    throttle = AcceptThrottle(Limits(receive_queue=8))
    throttle.record_accepted(0.0)
    throttle.record_closed()
    for chunks, has_ended in (9, False), (1, True):
        throttle.record_read(chunks, is_drained=False)
        throttle.act(schedule := Schedule(PERIOD), has_input=True)
        assert schedule.acted == has_ended


def test_connections_that_stay_open_do_not_prolong_a_period() -> None:
    throttle = AcceptThrottle(Limits())
    for _ in range(2000):
        throttle.record_accepted(0.0)
    throttle.act(Schedule(PERIOD), has_input=True)
    assert throttle._filtered == []
