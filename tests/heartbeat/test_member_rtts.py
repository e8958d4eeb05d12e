"""Slow links, as they are reported to the meshes."""

from actors.gossip.member_rtts import MemberRtts
from smeg import messages as m
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip
from smeg.paths.address_book import AddressBook
from tests.helpers.builders import MadeMesh, NodeStore

MESH = MadeMesh("home")
NEAR, FAR = MESH.founder("near"), MESH.founder("far")
QUICK_LINE, SLOW_LINE = RoundTrip(0.02, 0.01), RoundTrip(1.0, 0.25)


def members() -> m.MembersChanged:
    store = NodeStore(MESH.id)
    for node in (NEAR, FAR):
        store.take(node.documents())
    return m.MembersChanged(MESH.id, store.members)


def test_slow_lines_are_told_and_what_is_expected_of_others_is_the_fastest() -> None:
    address_book = AddressBook()
    times = MemberRtts(address_book)
    known = members()
    near, far = (known.members[node.key].certified for node in (NEAR, FAR))

    times.record(far.curve, SLOW_LINE)
    assert times.take_reports() == [], "of no mesh"
    address_book.members_changed(known)
    times.members_changed()
    by_node, by_tunnel = {FAR.key: SLOW_LINE}, {far.wireguard: SLOW_LINE}
    assert times.take_reports() == [m.RttsMeasured(MESH.id, by_node, by_tunnel, SLOW_LINE)]
    times.record(far.curve, RoundTrip(0.9, 0.2))
    assert times.take_reports() == [], "it is nearly the same"

    times.record(near.curve, QUICK_LINE)
    assert times.take_reports() == [m.RttsMeasured(MESH.id, by_node, by_tunnel, UNKNOWN_RTT)]
    times.record(far.curve, QUICK_LINE)
    assert times.take_reports() == [m.RttsMeasured(MESH.id, {}, {}, UNKNOWN_RTT)]


def test_fast_lines_are_left_out() -> None:
    address_book = AddressBook()
    address_book.members_changed(members())
    times = MemberRtts(address_book)
    times.record(b"somebody", QUICK_LINE)
    assert times.take_reports() == [m.RttsMeasured(MESH.id, {}, {}, UNKNOWN_RTT)]
