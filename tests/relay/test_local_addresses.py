"""A relay with several addresses sends from the one at which the receiver's packets arrive."""

import pytest

from actors.relay.endpoints import REFRESH_FOR_UNKNOWN_SOURCE
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.flow import DEFAULT_SOURCE
from smeg.model.tunnels.local_addresses import MAX_NON_MEMBERS, LocalAddresses
from tests.relay.packets import ALICE, BOB, KEYS, ONE, RELAY, TWO, A, B, answer, data, initiate
from tests.relay.port_bench import Bench, shared_port

FIRST, SECOND = "192.0.2.2", "192.0.2.3"


@pytest.fixture
def bench() -> Bench:
    """Alice sends to the first address, and Bob to the second."""
    made = Bench()
    made.port.own_addresses, made.port.dialled = (FIRST, SECOND), {A: FIRST, B: SECOND}
    made.passed(1.0, (A, data(TWO)), (B, data(ONE)))
    return made


def sources(bench: Bench, now: float, *packets: tuple[Endpoint, bytes]) -> list[str]:
    bench.passed(now, *packets)
    return bench.port.left_from


def test_the_daemon_and_the_kernel_follow_each_member_to_the_address_that_it_uses(bench: Bench) -> None:
    assert sources(bench, 20.0, (A, data(TWO)), (B, data(ONE))) == [SECOND, FIRST]
    bench.port.dialled[A] = SECOND
    assert sources(bench, 21.0, (A, data(TWO)), (B, data(ONE))) == [SECOND, SECOND]
    assert {flow.local for flow in bench.port.flows} == {SECOND}


def test_the_address_stays_when_a_nat_changes_the_port(bench: Bench) -> None:
    bench.endpoints[KEYS[BOB]] = Endpoint(B.host, B.port + 1)
    bench.passed(1.0 + REFRESH_FOR_UNKNOWN_SOURCE, (bench.endpoints[KEYS[BOB]], data(ONE)))
    assert sources(bench, 2.0, (A, data(TWO))) == [SECOND]


def test_a_restarted_daemon_takes_the_addresses_from_the_kernel(bench: Bench) -> None:
    bench.relay.close()
    bench.port.local_addresses = LocalAddresses()
    bench.start_daemon()
    assert sources(bench, 2.0, (A, data(TWO))) == [SECOND]


def test_a_handshake_leaves_from_all_addresses_until_the_response_shows_the_right_one() -> None:
    bench = Bench()
    bench.relay.stop_relaying()
    bench.start_daemon()
    bench.port.own_addresses, bench.port.dialled = (FIRST, SECOND), {A: FIRST, B: SECOND}
    assert sources(bench, 1.0, (A, initiate(BOB))) == [FIRST, SECOND]
    assert sources(bench, 1.0, (B, answer(TWO, ONE))) == [FIRST]
    assert sources(bench, 1.0, (A, data(TWO))) == [SECOND]


def test_a_test_of_another_address_does_not_displace_the_one_in_use(bench: Bench) -> None:
    bench.port.dialled[A] = SECOND
    bench.passed(2.0, (A, initiate(RELAY)))
    bench.relay.stop_relaying()
    bench.start_daemon()
    assert sources(bench, 3.0, (B, initiate(ALICE))) == [SECOND, FIRST]


def test_own_probes_leave_from_the_routed_address_before_a_remembered_one(bench: Bench) -> None:
    bench.passed(2.0)
    for to in (A, B, Endpoint("203.0.113.99", 1)):
        shared_port(bench.port).send(b"probe", to)
    assert bench.port.left_from == [FIRST, DEFAULT_SOURCE, SECOND, DEFAULT_SOURCE]


def test_a_flood_of_strangers_is_forgotten_and_members_are_not(bench: Bench) -> None:
    strangers = [Endpoint("203.0.113.99", port) for port in range(1, MAX_NON_MEMBERS + 1)]
    for stranger in strangers:
        bench.port.local_addresses.note_arrival(stranger, FIRST, in_session=False)
    bench.passed(2.0)
    assert [bench.port.local_addresses.latest(each) for each in (strangers[0], B)] == [DEFAULT_SOURCE, SECOND]
