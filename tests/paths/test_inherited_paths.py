"""When the next daemon takes over an interface, it can still see there what two members have agreed on."""

from hypothesis import given
from hypothesis import strategies as st

from actors.wireguard_device.inherited_paths import inherited_paths
from smeg.documents.keys import NodeKey
from smeg.paths.derived_paths import DerivedPaths
from smeg.paths.desired_state import desired_state
from smeg.paths.view import View
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK
from tests.paths.agreements import states
from tests.paths.sample_members import ANY_RELAYS, NOBODY, clients, first_endpoint, peers, view_of


@st.composite
def agreements(draw: st.DrawFn) -> tuple[View, dict[NodeKey, NodeKey]]:
    """A node, and its possible agreements: tunnels where one end is a client, and relays between peers."""
    own = draw(st.sampled_from(peers() + clients()))
    members = draw(ANY_RELAYS)
    derived = DerivedPaths(members[own], members, NOBODY, {}, ()).hops()
    direct = [key for key in peers() + clients() if key != own and derived.first_hop(key) != key]
    agreed = {key: key for key in (draw(st.sets(st.sampled_from(direct))) if direct else ())}
    if own in peers():
        others = [key for key in peers() if key != own]
        relay = draw(st.sampled_from(others))
        agreed |= dict.fromkeys(draw(st.sets(st.sampled_from([key for key in others if key != relay]))), relay)
    return replace(view_of(own), members=members), agreed


@given(agreements())
@QUICK
def test_the_interface_shows_what_was_agreed_on_and_nothing_else(drawn: tuple[View, dict[NodeKey, NodeKey]]) -> None:
    view, agreed = drawn
    dialled = {key: () for key, hop in agreed.items() if key == hop}
    left = desired_state(replace(view, states=states(agreed, dialled)), first_endpoint)
    assert left is not None
    assert inherited_paths(view, left.peers.values()) == agreed


def test_a_dead_or_moved_member_is_not_taken_for_an_agreed_path() -> None:
    for own in peers():
        before = desired_state(view_of(own), first_endpoint)
        assert before is not None
        for dead in peers():
            view = replace(view_of(own), pruned=frozenset({dead}) - {own})
            assert all(key == hop in clients() for key, hop in inherited_paths(view, before.peers.values()).items())
