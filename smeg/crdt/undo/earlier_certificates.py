"""Finds the certificate to which a node returns when the removal of an admin has voided its present one.

That removal may be a thief's. When a recovery voids it in turn, the node returns to the renewal that it had given up.
"""

from collections.abc import Iterable

from smeg.crdt.document_store import DocumentStore
from smeg.documents.certificates import Countersignature, NodeCertificate, renewed_at
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode


def earlier_certificates(store: DocumentStore, replaced: Iterable[bytes], wall: int) -> dict[NodeKey, list[bytes]]:
    """For each such node, the chain of the newest valid certificate for its present keys, with the credential last.
    `replaced` are documents from the journal."""
    roster = store.roster
    in_use = {each.node: each for each in filter(None, map(roster.certified, store.replica.records))}
    statements = list(store.verifier.read_all(replaced))
    outdated = {node: each for node, each in in_use.items() if roster.removals.is_orphaned(each)}
    for renewal in (each for each in statements if isinstance(each, NodeCertificate) and each.key in in_use):
        present = in_use[renewal.key]
        if renewed_at(renewal) > renewed_at(store.chain.node_certificate(present)):
            outdated[present.node] = present
    if not outdated:
        return {}

    certificates = [each.document.raw for each in statements if isinstance(each, NodeCertificate | Countersignature)]
    with_earlier = store.fork()
    with_earlier.accept_documents(certificates, wall)
    chain = with_earlier.chain

    def order(certified: CertifiedNode) -> tuple[int, bool, bytes]:
        is_in_use = certified.credential == outdated[certified.node].credential
        return renewed_at(chain.node_certificate(certified)), is_in_use, certified.credential

    of_outdated = (each for each in chain.credentials.values() if each.node in outdated)
    candidates = (each for each in of_outdated if _can_replace(each, outdated[each.node]))
    valid = (each for each in candidates if not with_earlier.roster.removals.is_orphaned(each))
    newest = {each.node: each.credential for each in sorted(valid, key=order)}
    return {node: chain.ancestry([each]) for node, each in newest.items() if each != outdated[node].credential}


def _can_replace(earlier: CertifiedNode, present: CertifiedNode) -> bool:
    has_same_keys = (earlier.wireguard, earlier.curve) == (present.wireguard, present.curve)
    return has_same_keys and earlier.serial <= present.serial
