"""Finds the certificate to which a node returns when the removal of an admin has voided its renewal."""

from collections.abc import Iterable

from smeg.crdt.document_store import DocumentStore
from smeg.documents.certificates import Countersignature, NodeCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode


def earlier_certificates(store: DocumentStore, replaced: Iterable[bytes], wall: int) -> dict[NodeKey, list[bytes]]:
    """For each such node, the chain of the newest valid certificate for its present keys, with the credential last.
    `replaced` are documents from the journal."""
    roster = store.roster
    in_use = filter(None, map(roster.certified, store.replica.records))
    renewed = (each for each in in_use if each.parent is None)
    void = {each.node: each for each in renewed if roster.removals.is_orphaned(each)}
    if not void:
        return {}

    statements = store.verifier.read_all(replaced)
    certificates = [each.document.raw for each in statements if isinstance(each, NodeCertificate | Countersignature)]
    with_earlier = store.fork()
    with_earlier.accept_documents(certificates, wall)
    chain = with_earlier.chain

    def renewed_at(certified: CertifiedNode) -> tuple[int, bytes]:
        renewal = chain.node_certificate(certified).renewal
        return renewal.at if renewal is not None else 0, certified.credential

    candidates = [
        each for each in chain.credentials.values() if each.node in void and _can_replace(each, void[each.node])
    ]
    valid = (each for each in candidates if not with_earlier.roster.removals.is_orphaned(each))
    newest = {each.node: each for each in sorted(valid, key=renewed_at)}
    return {node: chain.ancestry([certified.credential]) for node, certified in newest.items()}


def _can_replace(earlier: CertifiedNode, void: CertifiedNode) -> bool:
    return (earlier.wireguard, earlier.curve) == (void.wireguard, void.curve) and earlier.serial <= void.serial
