"""The switchboard between members and connections: in each mesh, only the proven key of the other end decides which
messages pass."""

from functools import cache

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg import messages as m
from smeg.documents.addresses import MESH_ID
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.documents.records import OwnRecord
from smeg.errors import RemoteError
from smeg.messages import Channel
from smeg.model.membership.members import Members
from smeg.paths.address_book import RESPONSE_CHANNELS, AddressBook
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, MadeMesh, Node, grant
from tests.membership.replicas import store_with

HOME, WORK = MadeMesh("home"), MadeMesh("work")
FOUNDER, OTHER = HOME.founder(), WORK.founder()
CLIENT = HOME.joined("client", HOME.invite("clients"), FOUNDER, given=grant(Role.CLIENT))
STRANGER = bytes(range(32))
ENDPOINTS = (Endpoint("192.0.2.9", 1),)


@cache
def changed(mesh: str, *nodes: Node) -> m.MembersChanged:
    return m.MembersChanged(mesh, store_with(*nodes).members)


def board() -> AddressBook:
    made = AddressBook()
    made.members_changed(changed(HOME.id, FOUNDER, CLIENT))
    made.members_changed(changed(WORK.id, OTHER))
    return made


def curve(node: Node) -> bytes:
    return x25519_public(node.curve)


def passes(made: AddressBook, key: bytes, mesh: str, channel: Channel) -> bool:
    try:
        received = made.authorise(key, mesh, channel.value, b"payload")
    except RemoteError as error:
        if error.problem.code != "not-a-member":
            raise
        return False
    assert (received.mesh, received.channel, received.curve, received.payload) == (mesh, channel, key, b"payload")
    return True


@pytest.mark.parametrize("channel", Channel)
def test_a_stranger_may_ask_to_be_let_in_and_nothing_else(channel: Channel) -> None:
    assert passes(board(), STRANGER, HOME.id, channel) == (channel is Channel.JOIN)


@pytest.mark.parametrize("channel", Channel)
def test_a_member_of_one_mesh_is_a_stranger_in_another(channel: Channel) -> None:
    assert passes(board(), curve(FOUNDER), HOME.id, channel)
    assert passes(board(), curve(FOUNDER), WORK.id, channel) == (channel is Channel.JOIN)


@pytest.mark.parametrize("channel", Channel)
def test_a_dialled_stranger_may_only_answer_in_that_mesh(channel: Channel) -> None:
    made = board()
    made.record_dial(m.Dial(HOME.id, STRANGER, ENDPOINTS))
    assert passes(made, STRANGER, HOME.id, channel) == (channel in (Channel.JOIN, *RESPONSE_CHANNELS))
    assert passes(made, STRANGER, WORK.id, channel) == (channel is Channel.JOIN)


def test_a_client_is_dialled_only_in_a_network_of_this_host_and_only_if_it_may_be_a_peer() -> None:
    made = board()
    made.is_on_link = lambda host: True
    assert made.target_of_member(HOME.id, CLIENT.key).endpoints == ()

    known = changed(HOME.id, FOUNDER, CLIENT).members
    client = known[CLIENT.key]
    certified = replace(client.certified, grant=grant(Role.PEER))
    chosen = replace(client, certified=certified, record=replace(client.record, client="chosen"))
    made.members_changed(m.MembersChanged(HOME.id, known.change({CLIENT.key: chosen})))
    made.is_on_link = lambda host: False
    assert made.target_of_member(HOME.id, CLIENT.key).endpoints == ()
    made.is_on_link = lambda host: host == "192.0.2.1"
    assert made.target_of_member(HOME.id, CLIENT.key).endpoints == (Endpoint("192.0.2.1", 51800),)
    assert made.endpoints_of(curve(CLIENT)) == (), "a refusal there would prove nothing"


def test_the_sender_is_the_member_with_the_proven_key() -> None:
    assert board().authorise(curve(CLIENT), HOME.id, b"M", b"").sender == CLIENT.key
    assert board().authorise(STRANGER, HOME.id, b"J", b"").sender is None


def test_an_evicted_node_is_a_stranger() -> None:
    made = board()
    made.members_changed(changed(HOME.id, FOUNDER))
    assert not passes(made, curve(CLIENT), HOME.id, Channel.MEMBERSHIP)
    assert curve(CLIENT) not in made.curves
    with pytest.raises(RemoteError):
        made.target_of(m.SendMember(HOME.id, Channel.MEMBERSHIP, CLIENT.key, b""))


@QUICK
@given(st.binary(max_size=40), st.text(max_size=40) | st.just(HOME.id), st.binary(max_size=3))
def test_any_head_is_a_message_or_a_remote_error(key: bytes, mesh: str, channel: bytes) -> None:
    try:
        received = board().authorise(key, mesh, channel, b"")
    except RemoteError:
        return
    assert MESH_ID.match(received.mesh)
    assert received.channel is Channel.JOIN
    assert received.sender is None


def test_a_peer_is_dialled_where_its_record_says_and_a_client_nowhere() -> None:
    to_peer = board().target_of(m.SendMember(HOME.id, Channel.MEMBERSHIP, FOUNDER.key, b""))
    assert (to_peer.curve, to_peer.endpoints) == (curve(FOUNDER), (Endpoint("192.0.2.1", 51800),))
    to_client = board().target_of(m.SendMember(HOME.id, Channel.MEMBERSHIP, CLIENT.key, b""))
    assert (to_client.curve, to_client.endpoints) == (curve(CLIENT), ())


def test_a_key_leads_to_its_holders_and_to_where_they_are_dialled_mesh_by_mesh() -> None:
    made = board()
    assert made.members_with(curve(FOUNDER)) == [(HOME.id, FOUNDER.key)]
    assert made.endpoints_of(curve(FOUNDER)) == (Endpoint("192.0.2.1", 51800),)
    assert made.members_with(curve(CLIENT)) == [(HOME.id, CLIENT.key)]
    assert made.endpoints_of(curve(CLIENT)) == ()
    assert made.members_with(STRANGER) == []
    assert made.endpoints_of(STRANGER) == ()


def test_a_stranger_is_reached_where_it_was_dialled_or_over_its_own_connection() -> None:
    made = board()
    to_stranger = m.SendNonMember(HOME.id, Channel.WELCOME, STRANGER, b"")
    assert made.target_of(to_stranger).endpoints == ()
    made.record_dial(m.Dial(HOME.id, STRANGER, ENDPOINTS))
    assert made.target_of(to_stranger).endpoints == ENDPOINTS


def test_of_two_members_who_claim_one_curve_key_the_lower_keeps_it() -> None:
    nodes = sorted((HOME.founder(f"twin {index}") for index in range(2)), key=lambda node: node.key)
    message = changed(HOME.id, *nodes)
    low, high = (message.members[node.key] for node in nodes)
    certified = replace(high.certified, curve=low.certified.curve)
    claimed = {low.key: low, high.key: type(high)(high.key, high.record, certified, high.address)}
    made = AddressBook()
    made.members_changed(m.MembersChanged(HOME.id, Members.of(claimed)))
    assert made.authorise(curve(nodes[0]), HOME.id, b"M", b"").sender == low.key


def test_a_mesh_that_stopped_leaves_nothing_behind() -> None:
    made = board()
    made.record_dial(m.Dial(HOME.id, STRANGER, ENDPOINTS))
    assert made.meshes_of(STRANGER) == [HOME.id]
    made.mesh_stopped(HOME.id)
    assert [curve(node) in made.curves for node in (OTHER, FOUNDER, CLIENT)] == [True, False, False]
    assert made.meshes_of(STRANGER) == made.meshes_of(curve(FOUNDER)) == []
    assert not passes(made, STRANGER, HOME.id, Channel.WELCOME)


def test_a_daemon_without_members_hears_challenges_only_from_the_reflectors_that_it_has_called() -> None:
    made = AddressBook()
    made.add_reflector(m.SendToKeyHolders(HOME.id, curve(FOUNDER), ENDPOINTS, b"call"))
    assert {each for each in Channel if passes(made, curve(FOUNDER), HOME.id, each)} == {Channel.JOIN, Channel.TWINS}
    assert not passes(made, STRANGER, HOME.id, Channel.TWINS)


def test_an_endpoint_from_a_token_is_dialled_until_the_member_withdraws_it() -> None:
    made, store = board(), store_with(FOUNDER, CLIENT)
    (published,), moved = store.members[FOUNDER.key].record.gossip, Endpoint("192.0.2.1", 443)
    made.record_dial(m.Dial(HOME.id, curve(FOUNDER), (published, *ENDPOINTS)))
    store.take([FOUNDER.record(2, OwnRecord("founder", (moved,), ())).raw])
    made.members_changed(m.MembersChanged(HOME.id, store.members))
    assert made.target_of_member(HOME.id, FOUNDER.key).endpoints == (moved, *ENDPOINTS)
