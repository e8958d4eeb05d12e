"""Signed documents: any bytes are read as a statement or raise a `RemoteError`, and an altered document never
counts."""

from typing import Any

import orjson
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from smeg.documents.admin_documents import seal_evict
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import SIGNATURE_BYTES, NodeKey, sign
from smeg.documents.profile import MAX_PROFILE_JSON_BYTES, NodeProfile, Service
from smeg.documents.records import (
    MAX_COUNTER,
    MAX_LIST_ENTRIES,
    MAX_RECORD_BYTES,
    MAX_VIA_PEERS,
    OwnRecord,
    read_record,
    seal_record,
)
from smeg.documents.removes import read_remove
from smeg.documents.signing import MAX_DOCUMENT, MAX_REMOVE, Kind, encode, read, seal, signed_part
from smeg.documents.verifier import Verifier
from smeg.errors import RemoteError
from tests.documents.json_values import JSON
from tests.helpers.builders import QUICK, VERIFIER, MadeMesh, Node, NodeStore, secret

MESH = MadeMesh("documents")
FOUNDER = MESH.founder()
INVITE = MESH.invite("one")
JOINED = MESH.joined("joined", INVITE, FOUNDER)
RECORD = JOINED.record(2, OwnRecord("joined", (Endpoint("192.0.2.1", 51800),), via=(FOUNDER.key,)))
SPECIMENS = [
    MESH.admin,
    INVITE.document,
    JOINED.credentials[-2],
    JOINED.credentials[-1],
    RECORD,
    JOINED.leave(3),
    MESH.evict(JOINED, [FOUNDER]),
]
FIELDS = sorted({name for document in SPECIMENS for name in orjson.loads(document.raw[SIGNATURE_BYTES:])})


def body(raw: bytes) -> dict[str, Any]:
    fields: dict[str, Any] = orjson.loads(raw[SIGNATURE_BYTES:])
    return fields


def survives(raw: bytes) -> None:
    """Check that these bytes are read as a statement, or raise a `RemoteError`."""
    try:
        statement = Verifier().read(raw)
    except RemoteError:
        return
    assert statement.document.raw == raw


@QUICK
@given(st.binary(max_size=300))
@example(bytes(64) + b"{}")
@example(bytes(64) + b"[" * 5000)
@example(bytes(64) + b'{"kind":"record","mesh":"\\ud800"}')
@example(bytes(64) + b'{"kind":["record"],"mesh":""}')
@example(bytes(64) + b"\xff\xfe")
@example(b"")
@example(bytes(MAX_REMOVE + 1))
def test_any_bytes_are_a_statement_or_a_remote_error(data: bytes) -> None:
    survives(data)
    survives(bytes(SIGNATURE_BYTES) + data)


@QUICK
@given(st.sampled_from(SPECIMENS), st.sampled_from(FIELDS), JSON)
def test_any_value_in_any_field_is_read_or_a_remote_error(document: Any, name: str, value: object) -> None:
    encoded = orjson.dumps({**body(document.raw), name: value})
    survives(document.raw[:SIGNATURE_BYTES] + encoded)


@pytest.mark.parametrize("document", SPECIMENS, ids=lambda document: f"{document.kind}")
def test_deeply_nested_json_in_any_field_is_read_or_a_remote_error(document: Any) -> None:
    """The JSON parser allows more levels than Python's recursion limit. Any stranger can send a document."""
    for name in FIELDS:
        encoded = orjson.dumps({**body(document.raw), name: "nested"})
        survives(document.raw[:SIGNATURE_BYTES] + encoded.replace(b'"nested"', b"[" * 1020 + b"]" * 1020))


@QUICK
@given(st.sampled_from(SPECIMENS), st.sampled_from(FIELDS))
def test_a_missing_field_is_a_default_or_a_remote_error(document: Any, name: str) -> None:
    fields = body(document.raw)
    fields.pop(name, None)
    survives(document.raw[:SIGNATURE_BYTES] + orjson.dumps(fields))


@pytest.mark.slow_variations
@pytest.mark.parametrize("document", SPECIMENS, ids=lambda document: f"{document.kind}")
def test_one_bit_flipped_anywhere_keeps_a_document_from_counting(document: Any) -> None:
    """Flip one bit in each byte of the document. The rest of the bundle stays valid."""
    bundle = [*JOINED.certificates, RECORD.raw, JOINED.leave(3).raw, MESH.evict(JOINED, [FOUNDER]).raw]
    bundle = list(dict.fromkeys(bundle))
    at = bundle.index(document.raw)
    verifier = Verifier(bound=10_000)
    for byte in range(len(document.raw)):
        altered = bytearray(document.raw)
        altered[byte] ^= 1 << byte % 8
        store = NodeStore(MESH.id, verifier)
        store.take([*bundle[:at], bytes(altered), *bundle[at + 1 :]])
        kept = store.everything()
        assert bytes(altered) not in kept
        assert document.raw not in kept


@QUICK
@given(st.sampled_from(SPECIMENS), st.sampled_from(list(Kind)))
def test_a_signature_counts_for_its_own_kind_only(document: Any, kind: Kind) -> None:
    content = document.raw[SIGNATURE_BYTES:]
    signature = sign(FOUNDER.identity, signed_part(kind, content))
    assert read(signature + content).signed_by(FOUNDER.key) == (kind is document.kind)


def test_unknown_fields_and_odd_spelling_survive_as_they_were_signed() -> None:
    content = orjson.dumps({**body(JOINED.record(2).raw), "future": {"a": [1, None]}}, option=orjson.OPT_INDENT_2)
    raw = sign(JOINED.identity, signed_part(Kind.RECORD, content)) + content
    store = NodeStore(MESH.id)
    store.take([*JOINED.certificates, raw])
    assert store.members[JOINED.key].record.document.raw == raw
    second = NodeStore(MESH.id)
    second.take(store.everything())
    assert raw in second.everything()
    assert second.replica == store.replica


def test_a_certificate_with_unknown_fields_admits_and_is_relayed_as_it_was_signed() -> None:
    content = orjson.dumps({"future": 1, **body(INVITE.document.raw)})
    raw = sign(MESH.admin_seed, signed_part(Kind.INVITE, content)) + content
    joined = MESH.joined("joined", type(INVITE)(read(raw), INVITE.seed), FOUNDER)
    store = NodeStore(MESH.id)
    store.take(joined.documents())
    assert joined.key in store.members
    assert raw in store.everything()


def test_documents_of_another_mesh_are_refused_one_by_one() -> None:
    other = MadeMesh("another")
    stranger = other.founder()
    store = NodeStore(MESH.id)
    store.take([*stranger.documents(), other.evict(stranger).raw, stranger.leave(5).raw])
    assert store.store.refused == {"wrong-mesh": 5}
    assert store.everything() == []


def test_a_document_that_only_claims_this_mesh_is_refused() -> None:
    """The root key decides, not the mesh id: here another root key is used with our mesh id."""
    fields = body(MESH.admin.raw)
    fields["root"] = body(MadeMesh("another").admin.raw)["root"]
    forged = seal(Kind.ADMIN, MESH.id, {k: v for k, v in fields.items() if k not in ("kind", "mesh")}, secret("x"))
    store = NodeStore(MESH.id)
    store.take([forged.raw])
    assert store.store.refused == {"wrong-root": 1}


@pytest.mark.parametrize(
    "prefix", ["fe80::%1/64", "2001:db8:1::%a/48", "2001:db8::1/48", "192.0.2.0/24", "x", "::/129"]
)
def test_a_certificate_with_something_else_than_prefixes_is_refused(prefix: str) -> None:
    raw = INVITE.document.raw
    fields = {**body(raw), "prefixes": [prefix]}
    with pytest.raises(RemoteError) as refused:
        Verifier().read(raw[:SIGNATURE_BYTES] + orjson.dumps(fields))
    assert refused.value.problem.code == "malformed"


@pytest.mark.parametrize(
    "via",
    [["x"], ["A" * 42], ["é"], [encode(bytes(31))], [encode(bytes(32))] * 2, [1], "A", [f"{n:043}" for n in range(17)]],
)
def test_a_record_with_something_else_than_different_keys_of_peers_is_refused(via: object) -> None:
    fields = {**body(JOINED.record(2).raw), "via": via}
    document = read(JOINED.record(2).raw[:SIGNATURE_BYTES] + orjson.dumps(fields))
    with pytest.raises(RemoteError) as refused:
        read_record(document)
    assert refused.value.problem.code == "malformed"


@pytest.mark.parametrize("count", [0, 1, MAX_VIA_PEERS])
def test_a_record_names_up_to_so_many_peers_and_omits_the_field_if_it_names_none(count: int) -> None:
    via = tuple(NodeKey(secret(f"peer {number}").reveal()) for number in range(count))
    document = JOINED.record(1, OwnRecord("x", via=via))
    assert read_record(document).via == via
    assert (b'"via"' in document.raw) == (count > 0)
    assert read_record(document).document == document


def test_the_largest_record_of_a_client_fits() -> None:
    via = tuple(NodeKey(secret(f"peer {number}").reveal()) for number in range(MAX_VIA_PEERS))
    texts = (f"a={'x' * 253}",) * 4
    services = (Service("a" * 15, 65535, text=texts), Service("b" * 15, 65535, text=(f"a={'x' * 36}",)))
    profile = NodeProfile("a" * 63, "d" * 256, services)
    assert MAX_PROFILE_JSON_BYTES - 48 < len(orjson.dumps(profile.fields())) <= MAX_PROFILE_JSON_BYTES
    own = OwnRecord("n" * 63, keepalive=65535, collision=255, via=via, floor=MAX_COUNTER, profile=profile)
    assert len(JOINED.record(MAX_COUNTER, own).raw) <= MAX_RECORD_BYTES


def sized(node: Node, room: int) -> bytes:
    """A record of exactly this many bytes."""
    empty = node.record(1, OwnRecord("x", version="", extra={"pad": ""}))
    return node.record(1, OwnRecord("x", version="", extra={"pad": "p" * (room - len(empty.raw))})).raw


def test_a_record_may_have_so_many_bytes_and_no_more() -> None:
    store = NodeStore(MESH.id)
    store.take([*FOUNDER.certificates, sized(FOUNDER, MAX_RECORD_BYTES + 1)])
    assert store.members == {}
    store.take([sized(FOUNDER, MAX_RECORD_BYTES)])
    assert FOUNDER.key in store.members
    with pytest.raises(RemoteError):
        VERIFIER.read(bytes(64) + orjson.dumps({"kind": "record", "mesh": "", "pad": "p" * MAX_DOCUMENT}))


@pytest.mark.parametrize("host", ["::", "0.0.0.0", "ff02::1", "224.0.0.1"])
def test_an_endpoint_that_nobody_can_dial_is_refused(host: str) -> None:
    own = OwnRecord("x", (Endpoint(host, 5),))
    with pytest.raises(RemoteError):
        read_record(seal_record(MESH.id, own, 1, FOUNDER.credential, FOUNDER.identity, FOUNDER.key))


def test_the_largest_eviction_is_read_and_fits_into_a_gossip_message() -> None:
    admitted = frozenset(index.to_bytes(8, "big") for index in range(MAX_LIST_ENTRIES))
    document = seal_evict(MESH.id, JOINED.key, 1, MESH.admin, MESH.admin_seed, admitted, "r" * 200)
    assert len(document.raw) <= MAX_REMOVE
    assert read_remove(read(document.raw)).staying == admitted


def test_the_cache_of_the_verifier_is_bounded_in_number_and_bytes() -> None:
    verifier = Verifier(bound=4, bound_bytes=3000)
    records = [JOINED.record(counter).raw for counter in range(1, 12)]
    for record in records:
        verifier.is_signed_by(verifier.read(record), JOINED.key)
    assert [statement.document.raw for statement in verifier._parsed.values()] == records[-4:]
    short = len(MESH.evict(JOINED, [FOUNDER]).raw)
    large = seal_evict(MESH.id, JOINED.key, 1, MESH.admin, MESH.admin_seed, frozenset(), "r" * (3000 - short))
    assert 2900 < len(large.raw) <= 3000
    verifier.read(large.raw)
    assert [statement.document.hash for statement in verifier._parsed.values()] == [large.hash]
    assert len(verifier._signatures) <= 4


def test_a_signature_is_checked_once() -> None:
    verifier = Verifier()
    record = verifier.read(JOINED.record(1).raw)
    assert all(verifier.is_signed_by(record, JOINED.key) for _ in range(5))
    assert not verifier.is_signed_by(record, FOUNDER.key)
    assert verifier.uncached_signature_checks == 2
