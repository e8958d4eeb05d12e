"""The kernel relays to a proxy for WireGuard over TCP only while the proxy is open, and `lo` accepts the packets."""

import pytest

from actors.relay.core import SYSCTL_CHECK_EVERY
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.flow import MAX_BATCHED_BYTES, PLAIN_TTL, batch_ttl, fitting_batch_ttls
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.util.schedule import Schedule
from tests.relay.packets import BOB, KEYS, TWO, A, data
from tests.relay.port_bench import MESH, Bench

PROXY = Endpoint(LOCALHOST, 40000)


def open_proxy(bench, port):
    bench.relay.handle(m.TcpTunnels(MESH, accepted={NodeKey(bytes(32)): port}), 1.0)


def kernels_proxies(bench):
    return {flow.to for flow in bench.port.flows if flow.is_to_proxy}


@pytest.fixture
def bench():
    """Bob has moved to TCP."""
    made = Bench()
    made.endpoints[KEYS[BOB]] = PROXY
    made.read_endpoints(1.0)
    open_proxy(made, PROXY.port)
    assert (kernels_proxies(made), made.relay.proxy_use.is_active) == ({PROXY}, True)
    return made


def test_a_port_that_is_no_longer_a_proxy_gets_nothing_from_the_kernel(bench):
    open_proxy(bench, PROXY.port + 1)
    assert (kernels_proxies(bench), bench.relay.proxy_use.is_active) == (set(), False)


def test_the_daemon_relays_while_the_sysctls_are_off_and_still_asks_for_them(bench):
    now = 1.0
    for has_sysctls, expected in ((True, {PROXY}), (False, set()), (False, set()), (True, {PROXY})):
        bench.port.has_sysctls = has_sysctls
        now += SYSCTL_CHECK_EVERY
        schedule = Schedule(now)
        bench.relay.act(schedule)
        assert (kernels_proxies(bench), bench.relay.proxy_use.is_active) == (expected, True)
        assert schedule.deadline == now + SYSCTL_CHECK_EVERY
        assert bench.passed(now, (A, data(TWO))) == [PROXY]


def test_a_daemon_that_stops_leaves_no_rule_for_its_proxies(bench):
    bench.relay.close()
    assert kernels_proxies(bench) == set()


def test_the_next_daemon_removes_the_rules_for_the_proxies_of_a_killed_one(bench):
    bench.start_daemon()
    assert kernels_proxies(bench) == set()


@pytest.mark.parametrize("mtu", [576, 999, 1000, 1280, 1459, 1460, 1492, 1500, 9000])
def test_the_mark_of_a_batch_says_whether_its_packets_fit_into_a_link(mtu):
    marks = fitting_batch_ttls(mtu)
    fitting = [size for size in range(60, MAX_BATCHED_BYTES + 1) if batch_ttl(size) in marks]
    largest = min(mtu - mtu % 4, MAX_BATCHED_BYTES) if mtu >= 1000 else 0
    assert fitting == list(range(60, largest + 1))
    assert PLAIN_TTL not in marks
    assert batch_ttl(MAX_BATCHED_BYTES) <= 255
