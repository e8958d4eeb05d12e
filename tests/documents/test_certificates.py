"""The chain of signatures: what a credential proves, and everything that must not pass for a credential."""

from contextlib import suppress
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.crdt.chain import EXTRA_CREDENTIALS, Chain, MissingDocuments
from smeg.documents.certificates import (
    ALL_PREFIXES,
    Certificate,
    Grant,
    Role,
    certify_node,
    new_admin,
    new_countersignature,
    new_invite,
)
from smeg.documents.keys import NodeKey, node_key, x25519_public
from smeg.documents.records import CertifiedNode
from smeg.documents.signing import Document
from smeg.errors import RemoteError
from smeg.util.replacing import replace
from tests.helpers.builders import DAY, QUICK, VERIFIER, WALL, Invite, MadeMesh, Node, advertised, grant, secret

MESH = MadeMesh("certificates")
FOUNDER = MESH.founder()
INVITE = MESH.invite("many", uses=5)
PEER = MESH.joined("peer", INVITE, FOUNDER)
CLIENT = MESH.joined("client", INVITE, PEER, given=grant(Role.CLIENT))


def verified(documents: list[bytes], credential: bytes) -> CertifiedNode:
    return Chain(MESH.id, VERIFIER).verify_credential(credential, advertised(documents))


def refusal(*documents: Document) -> str:
    """The code with which the last document is refused as a credential, when the others are offered with it."""
    chain = Chain(MESH.id, VERIFIER)
    raws = [document.raw for document in (*FOUNDER.credentials, *documents)]
    with pytest.raises(RemoteError) as refused:
        chain.verify_credential(documents[-1].hash, advertised(raws))
    assert chain.certified(documents[-1].hash) is None
    return refused.value.problem.code


def test_a_credential_proves_the_keys_the_role_and_the_ancestors_of_a_node() -> None:
    certified = verified(CLIENT.certificates, CLIENT.credential)
    assert (certified.node, certified.role, certified.serial) == (CLIENT.key, Role.CLIENT, 1)
    assert certified.wireguard == x25519_public(CLIENT.wireguard)
    assert certified.curve == x25519_public(CLIENT.curve)
    assert (certified.invite, certified.admin) == (INVITE.document.hash, MESH.admin.hash)
    assert (certified.countersigner, certified.parent and certified.parent.serial) == (PEER.key, 1)
    assert [at.node for at in certified.with_ancestors()] == [CLIENT.key, PEER.key, FOUNDER.key]


def test_the_order_in_which_certificates_are_offered_does_not_matter() -> None:
    for documents in permutations(PEER.certificates):
        assert verified(list(documents), PEER.credential).node == PEER.key


@pytest.mark.parametrize("absent", range(len(CLIENT.credentials) - 1))
def test_a_chain_with_any_link_missing_names_it_and_stores_no_credential(absent: int) -> None:
    """If the chain waited for the missing certificate, the daemon would hang."""
    chain = Chain(MESH.id, VERIFIER)
    credentials = [each for at, each in enumerate(CLIENT.credentials) if at != absent]
    with pytest.raises(MissingDocuments) as missing:
        chain.verify_credential(CLIENT.credential, advertised([each.raw for each in credentials]))
    assert missing.value.hashes == {CLIENT.credentials[absent].hash}
    assert chain.certified(CLIENT.credential) is None
    assert chain.verify_credential(CLIENT.credential, advertised(CLIENT.certificates)).node == CLIENT.key


@QUICK
@given(st.sets(st.sampled_from(range(len(CLIENT.credentials)))), st.sampled_from([PEER, CLIENT]))
def test_any_part_of_a_chain_is_enough_or_is_refused(present: set[int], node: Node) -> None:
    credentials = [CLIENT.credentials[at].raw for at in present]
    needed = set(node.certificates)
    try:
        assert verified(credentials, node.credential).node == node.key
        assert needed <= set(credentials)
    except MissingDocuments:
        assert not needed <= set(credentials)


def test_forged_countersignatures_that_name_each_other_cost_no_time() -> None:
    """Each countersignature names the one below it twice, and the lowest one is missing. A naive search takes 2^200
    steps."""
    below = bytes(32)
    credentials: list[Document] = []
    for _ in range(200):
        credentials.append(seal_countersignature(below, below))
        below = credentials[-1].hash
    with pytest.raises(MissingDocuments) as missing:
        verified([each.raw for each in credentials], below)
    assert missing.value.hashes == {bytes(32)}


def seal_countersignature(certificate: bytes, by: bytes) -> Document:
    fake = Document(MESH.admin.kind, MESH.id, b"", certificate)
    return new_countersignature(fake, by, WALL, secret("nobody"))


BROAD = Grant(Role.PEER, ALL_PREFIXES, True, WALL + 100 * DAY)
NARROW = Grant(Role.CLIENT, (), False, WALL + 50 * DAY)
GRANTS = st.builds(
    Grant,
    st.sampled_from(Role),
    st.lists(st.sampled_from([network for wide in ALL_PREFIXES for network in wide.subnets(2)]), max_size=2).map(tuple),
    st.booleans(),
    st.integers(WALL, WALL + 5),
)


@QUICK
@given(GRANTS, GRANTS)
def test_a_certificate_is_accepted_exactly_when_it_only_narrows_its_issuers(wide: Grant, given_: Grant) -> None:
    narrows = (
        (wide.role is Role.PEER or given_.role is Role.CLIENT)
        and all(any(prefix.subnet_of(other) for other in wide.prefixes) for prefix in given_.prefixes)
        and (wide.exit or not given_.exit)
        and given_.expires <= wide.expires
    )
    invite = MESH.invite("grants", given=wide)
    node = MESH.joined("node", invite, FOUNDER, given=given_)
    if narrows:
        assert verified(node.certificates, node.credential).node == node.key
    else:
        assert refusal(*node.credentials) == "too-broad"


@QUICK
@given(GRANTS, GRANTS, GRANTS)
def test_narrowing_is_transitive(first: Grant, second: Grant, third: Grant) -> None:
    def within(inner: Grant, outer: Grant) -> bool:
        try:
            inner.check_within(outer)
        except RemoteError:
            return False
        return True

    if within(third, second) and within(second, first):
        assert within(third, first)


def test_an_invite_broader_than_its_admin_is_refused() -> None:
    small = new_admin(MESH.root, node_key(MESH.admin_seed), 2, NARROW)
    seed = secret("one-use")
    invite = new_invite(small, MESH.admin_seed, node_key(seed), 1, 1, WALL + DAY, BROAD)
    node = MESH.joined("node", Invite(invite, seed), FOUNDER, given=NARROW)
    assert refusal(small, *node.credentials) == "too-broad"


def test_only_a_countersignature_or_an_admin_admits() -> None:
    assert refusal(INVITE.document, MESH.certificate("x", INVITE)) == "no-credential"
    assert refusal(INVITE.document) == "no-credential"


def test_a_node_certificate_that_nobody_countersigned_is_not_kept() -> None:
    """The holder of a token can make any number of them. They must not fill the memory and the disk."""
    chain = Chain(MESH.id, VERIFIER)
    for serial in range(20):
        certificate = MESH.certificate("flood", INVITE, serial)
        credentials = advertised([MESH.admin.raw, INVITE.document.raw, certificate.raw])
        with pytest.raises(RemoteError):
            chain.verify_credential(certificate.hash, credentials)
        forged = new_countersignature(certificate, FOUNDER.credential, WALL, secret("nobody"))
        with pytest.raises(RemoteError):
            chain.verify_credential(
                forged.hash, advertised([*FOUNDER.certificates, forged.raw, certificate.raw]) | credentials
            )
        genuine = new_countersignature(certificate, FOUNDER.credential, WALL, FOUNDER.identity)
        with pytest.raises(MissingDocuments):
            chain.verify_credential(genuine.hash, advertised([genuine.raw]))
    assert len(chain.documents()) == 3


def test_signatures_by_the_wrong_key_are_refused_at_every_link() -> None:
    wrong = secret("wrong")
    keys = node_key(wrong)
    admin = new_admin(wrong, keys, 1, BROAD)
    fields = replace(MESH.admin, raw=admin.raw[:64] + MESH.admin.raw[64:])
    assert refusal(read_again(fields)) == "bad-signature"
    invite = new_invite(MESH.admin, wrong, keys, 1, 1, WALL + DAY, NARROW)
    node = MESH.joined("node", Invite(invite, wrong), FOUNDER, given=NARROW)
    assert refusal(*node.credentials) == "bad-signature"
    certificate = certify_node(INVITE.document, wrong, node.key, node.key, node.key, 1, NARROW)
    countersignature = new_countersignature(certificate, FOUNDER.credential, WALL, FOUNDER.identity)
    assert refusal(INVITE.document, certificate, countersignature) == "bad-signature"
    good = MESH.certificate("node", INVITE)
    countersignature = new_countersignature(good, FOUNDER.credential, WALL, wrong)
    assert refusal(INVITE.document, good, countersignature) == "bad-signature"


def test_no_certificate_counts_that_names_another_mesh() -> None:
    elsewhere = MadeMesh("elsewhere").id
    invite = new_invite(replace(MESH.admin, mesh=elsewhere), MESH.admin_seed, node_key(INVITE.seed), 1, 1, WALL, NARROW)
    assert refusal(*MESH.joined("node", Invite(invite, INVITE.seed), FOUNDER, given=NARROW).credentials) == "wrong-mesh"
    named = replace(PEER.credentials[-2], mesh=elsewhere)
    assert refusal(*PEER.credentials[:-1], new_countersignature(named, FOUNDER.credential, WALL, FOUNDER.identity)) == (
        "wrong-mesh"
    )


def read_again(document: Document) -> Document:
    return VERIFIER.read(document.raw).document


@pytest.mark.parametrize(("at", "fine"), [(WALL, True), (WALL + DAY, True), (WALL + DAY + 1, False)])
def test_a_countersignature_counts_until_the_deadline_and_not_after(at: int, fine: bool) -> None:
    node = MESH.joined("late", INVITE, FOUNDER, at=at)
    if fine:
        assert verified(node.certificates, node.credential).node == node.key
    else:
        assert refusal(*node.credentials) == "token-expired"


def test_neither_a_client_nor_the_node_itself_may_countersign() -> None:
    by_client = MESH.joined("x", INVITE, CLIENT)
    assert refusal(*by_client.credentials) == "no-authority"
    by_itself = MESH.joined("peer", INVITE, PEER, serial=2)
    assert refusal(*by_itself.credentials) == "no-authority"


def test_documents_of_the_wrong_kind_are_malformed() -> None:
    certificate = PEER.credentials[-2]
    admin_issued = FOUNDER.credentials[-1]
    assert refusal(*PEER.credentials, seal_countersignature(INVITE.document.hash, FOUNDER.credential)) == "malformed"
    assert refusal(*PEER.credentials, seal_countersignature(certificate.hash, INVITE.document.hash)) == "malformed"
    assert refusal(*PEER.credentials, seal_countersignature(admin_issued.hash, PEER.credential)) == "malformed"
    assert refusal(*PEER.credentials, seal_countersignature(PEER.credential, PEER.credential)) == "malformed"
    under_node = certify_node(admin_issued, FOUNDER.identity, PEER.key, PEER.key, PEER.key, 1, NARROW)
    assert refusal(under_node) == "malformed"
    under_invite = new_invite(INVITE.document, INVITE.seed, PEER.key, 1, 1, WALL, NARROW)
    assert refusal(INVITE.document, under_invite) == "malformed"


def test_a_certificate_for_a_key_of_small_order_is_refused_when_read() -> None:
    small, wrong = NodeKey(bytes([1]) + bytes(31)), bytes(32)
    for document, code in (
        (new_admin(MESH.root, small, 1, NARROW), "bad-key"),
        (new_invite(MESH.admin, MESH.admin_seed, small, 1, 1, WALL, NARROW), "bad-key"),
        (certify_node(INVITE.document, INVITE.seed, small, PEER.key, PEER.key, 1, NARROW), "bad-key"),
        (certify_node(INVITE.document, INVITE.seed, PEER.key, wrong, wrong, 1, NARROW), "malformed"),
    ):
        with pytest.raises(RemoteError) as refused:
            VERIFIER.read(document.raw)
        assert refused.value.problem.code == code


@pytest.mark.slow
def test_an_invite_cannot_be_countersigned_without_end() -> None:
    """The number of countersignatures is limited, whether they are for one node with new serials or for new nodes."""
    chain = Chain(MESH.id, VERIFIER)
    invite = MESH.invite("flood", uses=1)
    chain.verify_credential(FOUNDER.credential, advertised(FOUNDER.certificates))
    codes: list[str] = []
    for serial in range(2 + EXTRA_CREDENTIALS + 5):
        node = MESH.joined("same" if serial % 2 else f"other {serial}", invite, FOUNDER, serial)
        credentials: dict[bytes, Certificate] = advertised(node.certificates)
        try:
            chain.verify_credential(node.credential, credentials)
        except RemoteError as error:
            codes.append(error.problem.code)
    assert codes == ["invite-flooded"] * 5
    assert len(chain.documents()) == 3 + 2 * (2 + EXTRA_CREDENTIALS)


def test_the_documents_of_a_chain_let_another_chain_verify_it() -> None:
    chain = Chain(MESH.id, VERIFIER)
    chain.verify_credential(CLIENT.credential, advertised(CLIENT.certificates))
    for documents in (chain.documents(), chain.ancestry([CLIENT.credential])):
        assert verified(documents, CLIENT.credential).node == CLIENT.key
    receiver = Chain(MESH.id, VERIFIER)
    receiver.verify_credential(PEER.credential, advertised(PEER.certificates))
    assert (
        receiver.verify_credential(CLIENT.credential, advertised(chain.credential_with_issuers(CLIENT.credential))).node
        == CLIENT.key
    )


def test_stored_certificates_are_reported_once_and_ancestors_first() -> None:
    chain = Chain(MESH.id, VERIFIER)
    chain.verify_credential(PEER.credential, advertised(PEER.certificates))
    assert verified(chain.pop_new(), PEER.credential).node == PEER.key
    credentials = advertised([*CLIENT.certificates, MESH.certificate("nobody", INVITE).raw])
    for credential in (CLIENT.credential, MESH.certificate("nobody", INVITE).hash):
        with suppress(RemoteError):
            chain.verify_credential(credential, credentials)
    assert chain.pop_new() == CLIENT.certificates[-2:]
    assert chain.pop_new() == []


@pytest.mark.slow
def test_a_long_line_of_countersigners_is_followed_without_recursion() -> None:
    invite = MESH.invite("line", uses=400)
    node = FOUNDER
    credentials = dict.fromkeys(FOUNDER.certificates)
    for index in range(400):
        above = replace(node, credentials=node.credentials[-1:])
        node = MESH.joined(f"line {index % 2}", invite, above, serial=index + 2, proven=False)
        credentials |= dict.fromkeys(node.certificates)
    certified = verified(list(credentials), node.credential)
    assert sum(1 for _ in certified.with_ancestors()) == 401
    assert repr(certified)
    assert certified == verified(list(credentials), node.credential)


def test_an_invite_that_nobody_has_used_is_kept_with_the_admin_that_gave_it() -> None:
    invite = MESH.invite("unused").document
    chain = Chain(MESH.id, VERIFIER)
    chain.verify_invite(VERIFIER.read(invite.raw), advertised([MESH.admin.raw]))
    assert chain.ancestry([invite.hash]) == [MESH.admin.raw, invite.raw]
