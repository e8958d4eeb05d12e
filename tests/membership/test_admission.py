"""Admission of nodes: which members may admit, which nodes are admitted, and the code of each refusal."""

from collections.abc import Callable
from dataclasses import dataclass
from itertools import permutations

import pytest

from actors.membership.admission import Admission, MembershipEnded
from smeg.documents.admin_documents import root_certificate, seal_admin_change
from smeg.documents.certificates import AdminCertificate, Grant, Role, certify_node
from smeg.documents.keys import possession_proof, x25519_public
from smeg.documents.records import CertifiedNode
from smeg.documents.signing import Document, read
from smeg.errors import RemoteError
from smeg.util.replacing import replace
from tests.helpers.builders import DAY, VERIFIER, WALL, Invite, MadeMesh, Node, NodeStore, grant, secret
from tests.membership.replicas import store_with

MESH = MadeMesh("admission")
FOUNDER = MESH.founder()
PEER = MESH.joined("peer", MESH.invite("peers", uses=5), FOUNDER)
CLIENT = MESH.joined("client", MESH.invite("clients", uses=5), FOUNDER, given=grant(Role.CLIENT))
INVITE = MESH.invite("one")


@dataclass
class Joiner:
    """A node with a token that asks `peer` to admit it."""

    label: str = "joiner"
    invite: Invite = INVITE
    serial: int = 1
    given: Grant | None = None
    peer: Node = FOUNDER

    @property
    def keys(self) -> Node:
        return MESH._bare(self.label, self.serial)

    @property
    def certificate(self) -> Document:
        return MESH.certificate(self.label, self.invite, self.serial, self.given)

    def request(self) -> tuple[list[bytes], bytes, bytes]:
        raw = self.certificate.raw
        proof = possession_proof(self.keys.wireguard, x25519_public(self.peer.curve), raw)
        return [MESH.admin.raw, self.invite.document.raw, raw], proof, x25519_public(self.keys.curve)


def store() -> NodeStore:
    return store_with(FOUNDER, PEER, CLIENT)


def first_documents(joiner: Joiner, certified: CertifiedNode, made: NodeStore) -> list[bytes]:
    """The certificates and the first record of a node that was just admitted."""
    node = replace(joiner.keys, credentials=(read(certified.raw_certificates[-1]),))
    return [*made.chain.ancestry([certified.credential]), node.record(1).raw]


def code(admission: Admission, documents: list[bytes], proof: bytes, curve: bytes) -> str:
    with pytest.raises(RemoteError) as refused:
        admission.countersign(documents, proof, curve)
    return refused.value.problem.code


def refusal(joiner: Joiner, made: NodeStore | None = None, wall: int = WALL) -> str:
    made = made or store()
    before = made.everything()
    found = code(made.admission(joiner.peer, wall), *joiner.request())
    assert set(made.everything()) - set(before) <= {joiner.invite.document.raw}
    return found


def test_a_node_with_a_token_is_let_in_and_every_member_can_check_it() -> None:
    made, joiner = store(), Joiner()
    certified = made.admission(FOUNDER).countersign(*joiner.request())
    assert (certified.node, certified.countersigner) == (joiner.keys.key, FOUNDER.key)
    other = store()
    other.take(first_documents(joiner, certified, made))
    assert joiner.keys.key in other.members


def test_asking_twice_gets_the_same_answer_and_costs_no_use() -> None:
    made, joiner = store(), Joiner()
    first = made.admission(FOUNDER).countersign(*joiner.request())
    assert made.admission(FOUNDER).countersign(*joiner.request()) is first
    assert made.admission(FOUNDER, WALL + 2 * DAY).countersign(*joiner.request()) is first


def test_a_node_that_lost_everything_comes_back_with_its_token_and_its_key() -> None:
    made = store()
    made.admission(FOUNDER).countersign(*Joiner(serial=1).request())
    assert made.admission(FOUNDER).countersign(*Joiner(serial=2).request()).serial == 2


def used_up(made: NodeStore) -> None:
    made.admission(FOUNDER).countersign(*Joiner("first").request())


def evicted(made: NodeStore) -> None:
    made.take([MESH.evict(MESH._bare("joiner", 1)).raw])


def left(made: NodeStore) -> None:
    earlier = MESH.joined("joiner", MESH.invite("earlier"), FOUNDER, serial=2)
    made.take([*earlier.documents(), earlier.leave(5).raw])


def revoked(made: NodeStore) -> None:
    user = MESH.joined("user", INVITE, FOUNDER)
    made.take([*user.documents(), MESH.evict(user).raw])


def key_taken(made: NodeStore) -> None:
    """Another node has the joiner's WireGuard key."""
    keys = MESH._bare("joiner", 1)
    thief = MESH.founder("thief")
    certificate = certify_node(
        MESH.admin,
        MESH.admin_seed,
        thief.key,
        x25519_public(keys.wireguard),
        x25519_public(thief.curve),
        1,
        grant(),
    )
    thief = replace(thief, credentials=(MESH.admin, certificate))
    made.take(thief.documents())


@pytest.mark.parametrize(
    ("prepare", "expected"),
    [
        (used_up, "token-used"),
        (evicted, "evicted"),
        (left, "old-serial"),
        (revoked, "token-revoked"),
        (key_taken, "key-taken"),
    ],
)
def test_a_request_is_refused_because_of_the_state_of_the_mesh(
    prepare: Callable[[NodeStore], None], expected: str
) -> None:
    made = store()
    prepare(made)
    assert refusal(Joiner(), made) == expected


FOREIGN = MadeMesh("foreign")
BROAD = grant(prefixes=("2001::/16",))
SHORT = grant(expires=WALL)


@pytest.mark.parametrize(
    ("joiner", "wall", "expected"),
    [
        (Joiner(), WALL + DAY + 1, "token-expired"),
        (Joiner(given=SHORT), WALL, "grant-expired"),
        (Joiner(given=BROAD), WALL, "too-broad"),
        (Joiner(given=grant(exit_allowed=True)), WALL, "too-broad"),
        (Joiner(given=grant(expires=WALL + 400 * DAY)), WALL, "too-broad"),
        (Joiner(invite=MESH.invite("for clients", given=grant(Role.CLIENT))), WALL, "too-broad"),
        (Joiner(invite=FOREIGN.invite("one")), WALL, "wrong-mesh"),
        (Joiner(invite=Invite(INVITE.document, secret("not the token's"))), WALL, "bad-signature"),
        (Joiner(peer=CLIENT), WALL, "no-authority"),
        (Joiner(peer=MESH.founder("unknown")), WALL, "not-a-member"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_request_is_refused_because_of_its_own_documents(joiner: Joiner, wall: int, expected: str) -> None:
    assert refusal(joiner, wall=wall) == expected


def test_the_last_second_of_a_token_still_counts() -> None:
    made = store()
    assert made.admission(FOUNDER, WALL + DAY).countersign(*Joiner().request())


def test_an_altered_token_lets_nobody_in() -> None:
    raw = INVITE.document.raw.replace(b'"uses":1,', b'"uses":9,')
    forged = replace(INVITE.document, raw=raw, hash=store().verifier.read(raw).document.hash)
    joiner = Joiner(invite=Invite(forged, INVITE.seed))
    assert refusal(joiner) == "bad-signature"


def test_a_node_has_to_hold_the_keys_that_it_names() -> None:
    documents, proof, curve = Joiner().request()
    admission = store().admission(FOUNDER)
    assert code(admission, documents, proof, bytes(32)) == "key-mismatch"
    assert code(admission, documents, bytes(32), curve) == "no-possession"
    assert code(admission, documents, Joiner(peer=PEER).request()[1], curve) == "no-possession"
    assert code(admission, documents, b"", curve) == "no-possession"


def test_a_request_without_its_parts_is_malformed() -> None:
    documents, proof, curve = Joiner().request()
    admission = store().admission(FOUNDER)
    assert code(admission, documents[:2], proof, curve) == "malformed"
    assert code(admission, [], proof, curve) == "malformed"
    assert code(admission, [*documents, FOUNDER.record().raw], proof, curve) == "malformed"
    assert code(admission, documents[2:], proof, curve) == "malformed"
    assert code(admission, [b"x" * 80, *documents], proof, curve) == "malformed"


def test_an_evicted_node_does_not_get_its_old_credential_again() -> None:
    made = store()
    made.admission(FOUNDER).countersign(*Joiner().request())
    evicted(made)
    assert refusal(Joiner(), made) == "evicted"


def test_a_node_that_was_evicted_twice_learns_which_serial_it_needs() -> None:
    memberships = [MESH.joined("joiner", MESH.invite(f"membership {serial}"), FOUNDER, serial) for serial in (1, 4, 2)]
    for order in permutations(MESH.lasting_evict(earlier).raw for earlier in memberships):
        made = store()
        made.take([MESH.admin.raw, *order])
        with pytest.raises(MembershipEnded) as refused:
            made.admission(FOUNDER).countersign(*Joiner(serial=3).request())
        assert refused.value.remove.serial == 4


def test_an_evicted_node_with_a_new_token_and_certificate_is_welcome() -> None:
    made = store()
    evicted(made)
    joiner = Joiner(invite=MESH.invite("new"), serial=2)
    assert made.admission(FOUNDER).countersign(*joiner.request()).serial == 2


def test_a_node_that_left_may_come_back_within_the_same_second() -> None:
    made = store()
    left(made)
    assert made.admission(FOUNDER).countersign(*Joiner(serial=2).request()).serial == 2


def test_an_evicted_or_departed_peer_lets_nobody_in() -> None:
    for document in (MESH.evict(PEER), PEER.leave(5)):
        made = store()
        made.take([document.raw])
        assert refusal(Joiner(peer=PEER), made) == "not-a-member"


def test_a_use_is_never_given_twice_by_one_peer_even_before_the_first_node_has_a_record() -> None:
    made = store()
    made.admission(FOUNDER).countersign(*Joiner("first").request())
    assert Joiner("first").keys.key not in made.members
    assert refusal(Joiner("second"), made) == "token-used"


def test_certificates_that_came_with_a_request_are_reported_with_the_next_documents() -> None:
    """Otherwise they would be missing on disk when another node that joined with the same invitation is read back."""
    made, late = store(), MESH.invite("late", deadline=WALL - 1)
    assert refusal(Joiner(invite=late), made) == "token-expired"
    assert made.take([]).certificates == [late.document.raw]
    assert made.take([]).certificates == []


def test_two_sides_of_a_partition_may_overdraw_and_then_nobody_is_in() -> None:
    sides = [store(), store()]
    joined: list[list[bytes]] = []
    for made, label, peer in zip(sides, ("first", "second"), (FOUNDER, PEER), strict=True):
        joiner = Joiner(label, peer=peer)
        certified = made.admission(peer).countersign(*joiner.request())
        joined.append(first_documents(joiner, certified, made))
        made.take(joined[-1])
        assert joiner.keys.key in made.members
    for made, documents in zip(sides, joined[::-1], strict=True):
        made.take(documents)
        assert set(made.roster.quarantined) == {Joiner(label).keys.key for label in ("first", "second")}
    assert sides[0].replica == sides[1].replica


def test_a_proof_of_other_keys_is_refused_although_the_node_holds_its_own() -> None:
    joiner, keys = Joiner(), Joiner().keys
    public = keys.wireguard_key, x25519_public(keys.curve)
    certificate = certify_node(INVITE.document, INVITE.seed, keys.key, *public, 1, grant(), PEER.proof)
    (admin, invite, _), _, curve = joiner.request()
    proof = possession_proof(keys.wireguard, x25519_public(FOUNDER.curve), certificate.raw)
    assert code(store().admission(FOUNDER), [admin, invite, certificate.raw], proof, curve) == "no-possession"


def test_a_token_of_a_removed_admin_lets_nobody_in() -> None:
    made, root = store(), root_certificate(MESH.root)
    about = VERIFIER.read(MESH.admin.raw)
    assert isinstance(about, AdminCertificate)
    still_valid = [FOUNDER.credential[:8], *(node.invite.document.hash[:8] for node in (PEER, CLIENT) if node.invite)]
    made.take([root.raw, seal_admin_change(MESH.id, about, root, MESH.root, WALL, still_valid).raw])
    assert set(made.members) == {FOUNDER.key, PEER.key, CLIENT.key}
    assert code(made.admission(FOUNDER), *Joiner().request()) == "token-revoked"
