"""A host learns its address from what other members see. Two of them have to agree, so a single liar changes
nothing."""

from ipaddress import IPv4Address, IPv6Address, ip_address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.gossip.address_discovery import MAX_EXTRA_DIALS, MAX_REPORTS, AddressDiscovery
from actors.gossip.edges.frames import HELLO_ANSWER, hello_answer, parse
from smeg.documents.endpoints import parse_reported_address
from smeg.errors import RemoteError
from tests.helpers.builders import QUICK

TRUE, LIE, LOCAL = "192.0.2.7", "198.51.100.66", "10.0.0.5"
EVERYBODY = frozenset(bytes([number]) for number in range(256))
addresses = st.one_of(st.ip_addresses(v=4), st.ip_addresses(v=6))


def agreed_on(
    *reports: str, members: frozenset[bytes] = EVERYBODY, local: tuple[str, ...] = (LOCAL,)
) -> tuple[str, ...]:
    """The addresses that are agreed on when each of several members reports one of these."""
    discovery = AddressDiscovery()
    for number, address in enumerate(reports):
        discovery.add_report(bytes([number]), ip_address(address).packed)
    return discovery.adopt_majority(members, local)


@pytest.mark.parametrize(
    ("reports", "expected"),
    [
        ([], ()),
        ([TRUE], ()),
        ([TRUE, TRUE], (TRUE,)),
        ([TRUE, LIE], ()),
        ([TRUE, TRUE, LIE], (TRUE,)),
        ([TRUE, TRUE, LIE, LIE], ()),
        ([LOCAL, LOCAL, LOCAL, TRUE, TRUE], (TRUE,)),
        ([TRUE, TRUE, "2001:db8::7", "2001:db8::7"], (TRUE, "2001:db8::7")),
        ([TRUE, f"::ffff:{TRUE}"], (TRUE,)),
        (["127.0.0.1", "127.0.0.1"], ()),
        (["fe80::1", "fe80::1", "ff02::1", "ff02::1", "::", "::"], ()),
    ],
)
def test_a_majority_of_at_least_two_decides(reports: list[str], expected: tuple[str, ...]) -> None:
    assert agreed_on(*reports) == expected


@QUICK
@given(st.lists(st.tuples(st.integers(0, 5), addresses), max_size=30), st.lists(addresses, max_size=30))
def test_one_lying_member_cannot_change_the_agreed_address(
    honest: list[tuple[int, IPv4Address | IPv6Address]], lies: list[IPv4Address | IPv6Address]
) -> None:
    without, hostile = AddressDiscovery(), AddressDiscovery()
    for discovery in (without, hostile):
        for number, _ in honest:
            discovery.add_report(bytes([number]), ip_address(TRUE).packed)
    for lie in lies:
        hostile.add_report(bytes([99]), lie.packed)
        expected = hostile.adopt_majority(EVERYBODY, ())
        # A liar can prevent an agreement of two members that are not the majority, but its own address is never
        # accepted.
        assert set(expected) <= {TRUE, *([str(lie)] if str(lie) == TRUE else [])}
    if len({number for number, _ in honest}) >= 2:
        assert hostile.adopt_majority(EVERYBODY, ()) == without.adopt_majority(EVERYBODY, ()) == (TRUE,)


def test_reports_of_strangers_do_not_count() -> None:
    assert agreed_on(TRUE, TRUE, members=frozenset({bytes([0])})) == ()


def test_the_agreed_address_stays_until_another_is_agreed_on() -> None:
    discovery = AddressDiscovery()
    for number in (1, 2):
        discovery.add_report(bytes([number]), ip_address(TRUE).packed)
    assert discovery.adopt_majority(EVERYBODY, ()) == (TRUE,)
    for number in (1, 2):
        discovery.forget(bytes([number]))
    assert discovery.adopt_majority(EVERYBODY, ()) == (TRUE,)
    discovery.add_report(bytes([1]), ip_address(LIE).packed)
    assert discovery.adopt_majority(EVERYBODY, ()) == (TRUE,)
    discovery.add_report(bytes([2]), ip_address(LIE).packed)
    assert discovery.adopt_majority(EVERYBODY, ()) == (LIE,)


def test_a_single_new_report_makes_the_node_dial_a_few_other_members() -> None:
    discovery = AddressDiscovery()

    def asked() -> int:
        discovery.adopt_majority(EVERYBODY, (LOCAL,))
        return sum(discovery.try_extra_dial(EVERYBODY, (LOCAL,)) for _ in range(10 * MAX_EXTRA_DIALS))

    assert asked() == 0
    discovery.add_report(b"\1", ip_address(LOCAL).packed)
    assert asked() == 0, "it is this host's own"
    discovery.add_report(b"\1", ip_address(TRUE).packed)
    assert asked() == MAX_EXTRA_DIALS
    discovery.add_report(b"\2", ip_address(TRUE).packed)
    assert asked() == 0, "two agree"
    discovery.add_report(b"\1", ip_address(LIE).packed)
    assert asked() == MAX_EXTRA_DIALS
    discovery.add_report(b"\2", ip_address(LIE).packed)
    assert asked() == 0
    discovery.add_report(b"\1", ip_address(TRUE).packed)
    assert asked() == MAX_EXTRA_DIALS, "it may have moved back"


def test_the_number_of_reports_is_bounded() -> None:
    discovery = AddressDiscovery()
    for number in range(10 * MAX_REPORTS):
        discovery.add_report(number.to_bytes(4, "big"), ip_address(TRUE).packed)
    assert len(discovery._reports) == MAX_REPORTS


@QUICK
@given(st.binary(max_size=20))
def test_any_report_is_a_dialable_address_or_ignored(raw: bytes) -> None:
    found = parse_reported_address(raw)
    assert found is None or not (found.is_loopback or found.is_multicast or found.is_unspecified or found.is_link_local)


@QUICK
@given(st.one_of(addresses.map(str), st.text(max_size=20)))
def test_the_answer_to_a_hello_is_well_formed_whoever_asked(peer: str) -> None:
    frames = parse(hello_answer(peer))
    assert frames.channel == HELLO_ANSWER
    assert len(frames.payload) in (0, 4, 16)


def test_a_hello_itself_says_nothing() -> None:
    with pytest.raises(RemoteError):
        parse([b"", b"?", b"1234"])
    with pytest.raises(RemoteError):
        parse([b"", b"!", b"12345"])


def test_dials_are_counted_for_a_bounded_number_of_addresses() -> None:
    discovery = AddressDiscovery()
    for number in range(2 * MAX_REPORTS):
        discovery.add_report(b"\1", (ip_address(LIE) + number).packed)
        assert discovery.try_extra_dial(EVERYBODY, ())
    assert len(discovery._dials) == MAX_REPORTS
