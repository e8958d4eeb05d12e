"""A host at a token's place counts only when its certificates lead to the root key, and shows them only for a token."""

import pytest

from actors.mesh.contact_attempts import JOIN_GIVE_UP_AFTER
from actors.mesh.joining import JoinHandshake
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import x25519_public
from smeg.documents.tokens import Contact, Token, read_token, write_token
from smeg.documents.verifier import Verifier
from smeg.errors import RemoteError
from smeg.paths.address_book import AddressBook
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from smeg.wire.payloads import PayloadKind, pack, unpack
from tests.helpers.builders import WALL, Node, NodeStore, grant, secret
from tests.mesh.via_token import ADDRESS, FOUNDER, GONE, INVITE, KEYS, MESH, OTHER, PLACE, TOKEN

PEER = MESH.joined("peer", INVITE, FOUNDER)
CLIENT = MESH.joined("client", INVITE, FOUNDER, given=grant(Role.CLIENT))
OWN_CURVE = x25519_public(KEYS.curve)


def found(curve: bytes, token: Token = TOKEN) -> JoinHandshake:
    """A joiner to which a host at the token's place has told this key."""
    joining = JoinHandshake(token, KEYS, grant(), Verifier(), 0.0, WALL)
    assert m.QueryKeys(MESH.id, PLACE) in joining.poll(Schedule(0.0))
    joining.key_queried(m.KeyQueried(MESH.id, ADDRESS, curve), 0.1)
    return joining


def sent_to(joining: JoinHandshake, curve: bytes, now: float) -> list[tuple[PayloadKind, list[bytes]]]:
    out = joining.poll(Schedule(now))
    return [unpack(each.payload) for each in out if isinstance(each, m.SendNonMember) and each.to == curve]


def tell(joining: JoinHandshake, curve: bytes, payload: bytes) -> None:
    joining.receive(m.Received(MESH.id, m.Channel.WELCOME, None, curve, payload), 0.2)


def store_of(node: Node) -> NodeStore:
    store = NodeStore(MESH.id)
    store.take(node.documents())
    return store


@pytest.mark.parametrize(("generations", "contacts"), [(1, (GONE,)), (1, ()), (80, (GONE,))])
def test_a_peer_that_the_token_does_not_name_admits(generations: int, contacts: tuple[Contact, ...]) -> None:
    peer = FOUNDER
    for number in range(generations):
        peer = MESH.joined(f"peer {number}", INVITE, peer)
    curve, admission = x25519_public(peer.curve), store_of(peer).admission(peer)
    joining = found(curve, replace(TOKEN, contacts=contacts))
    for expected in (PayloadKind.CREDENTIAL_REQUEST, PayloadKind.JOIN_REQUEST):
        ((kind, items),) = sent_to(joining, curve, 0.2)
        assert kind is expected
        for payload in admission.answer(kind, items, OWN_CURVE):
            tell(joining, curve, payload)
    assert joining.result is not None
    assert joining.result.contacts == (Contact(curve, (ADDRESS,)), *contacts)


def test_a_contact_of_the_token_that_has_moved_to_its_place_is_asked_there_at_once() -> None:
    assert m.Dial(MESH.id, GONE.curve, (ADDRESS, *GONE.endpoints)) in found(GONE.curve).poll(Schedule(0.1))


def credential(node: Node) -> bytes:
    return pack(PayloadKind.CREDENTIAL, [*node.certificates, b""])


@pytest.mark.parametrize(
    ("host", "payload"),
    [
        (OTHER.founder(), credential(OTHER.founder())),
        (OTHER.founder(), credential(PEER)),
        (CLIENT, credential(CLIENT)),
        (PEER, pack(PayloadKind.CREDENTIAL, [*PEER.certificates[:-1], b""])),
        (PEER, pack(PayloadKind.CREDENTIAL, [*PEER.certificates[1:], b""])),
        (PEER, pack(PayloadKind.CREDENTIAL, [PEER.record().raw, b""])),
        (PEER, pack(PayloadKind.CREDENTIAL, [b""])),
        (PEER, pack(PayloadKind.REFUSED, [b"token-revoked", b"go away", b""])),
        (PEER, b"\xff"),
    ],
    ids=["foreign", "borrowed", "client", "not admitted", "no root", "record", "empty", "refusal", "garbage"],
)
def test_a_host_that_is_no_peer_is_not_asked_and_cannot_end_the_join(host: Node, payload: bytes) -> None:
    curve = x25519_public(host.curve)
    joining = found(curve)
    tell(joining, curve, payload)
    joining.link_changed(m.LinkFailed(MESH.id, GONE.curve, GONE.endpoints[0], "refused"), 0.3)
    for second in range(1, int(JOIN_GIVE_UP_AFTER)):
        assert PayloadKind.JOIN_REQUEST not in dict(sent_to(joining, curve, second))
        assert joining.problem is None
    joining.poll(Schedule(JOIN_GIVE_UP_AFTER))
    assert joining.problem is not None
    assert joining.problem.code == "no-answer"
    assert str(ADDRESS) in joining.problem.message


def test_a_peer_shows_its_certificates_only_to_the_holder_of_a_token() -> None:
    curve, admission = x25519_public(PEER.curve), store_of(PEER).admission(PEER)
    foreign = OTHER.invite("any")
    foreign_token = write_token("home", OTHER.admin, foreign.document, foreign.seed, (), (PLACE,)).reveal().decode()
    ((kind, genuine),) = sent_to(found(curve), curve, 0.2)
    ((_, without_seed),) = sent_to(found(curve, replace(TOKEN, seed=secret("guess"))), curve, 0.2)
    joining = JoinHandshake(read_token(foreign_token), KEYS, grant(), Verifier(), 0.0, WALL)
    joining.key_queried(m.KeyQueried(OTHER.id, ADDRESS, curve), 0.0)
    ((_, of_other_mesh),) = sent_to(joining, curve, 0.2)
    for request, sender in ((without_seed, OWN_CURVE), (of_other_mesh, OWN_CURVE), (genuine, GONE.curve), ([], curve)):
        with pytest.raises(RemoteError):
            admission.answer(kind, request, sender)


def test_a_host_that_has_proven_nothing_cannot_send_documents() -> None:
    address_book, curve = AddressBook(), x25519_public(PEER.curve)
    address_book.record_dial(m.Dial(MESH.id, curve, (ADDRESS,), is_trusted=False))
    assert address_book.authorise(curve, MESH.id, b"W", b"")
    with pytest.raises(RemoteError):
        address_book.authorise(curve, MESH.id, b"M", b"")
    address_book.record_dial(m.Dial(MESH.id, curve, (ADDRESS,)))
    assert address_book.authorise(curve, MESH.id, b"M", b"")
