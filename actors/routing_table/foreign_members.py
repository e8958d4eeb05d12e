"""Verifies members of meshes to which this node does not belong, using certificates that a bridge has published.

The certificates chain up to the mesh's root key, whose hash is the mesh's id, so verification works offline. There is
no revocation: this node does not learn of evictions there, and trusts a certificate until it expires.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from weakref import WeakValueDictionary

from smeg.crdt.chain import Chain
from smeg.documents.certificates import Certificate, Countersignature, Grant, NodeCertificate
from smeg.documents.keys import NodeKey
from smeg.documents.records import CertifiedNode
from smeg.documents.verifier import Verifier
from smeg.errors import RemoteError


class _Proof:
    """The members that a set of certificates of one mesh proves."""

    __slots__ = ("__weakref__", "certified_nodes", "chain")

    def __init__(self, mesh: str, published: Mapping[bytes, Certificate], verifier: Verifier) -> None:
        self.chain = Chain(mesh, verifier)
        self.certified_nodes: dict[NodeKey, CertifiedNode] = {}
        for certificate_hash, certificate in published.items():
            # Either kind is a credential: it admits a node to the mesh.
            if isinstance(certificate, Countersignature | NodeCertificate):
                with suppress(RemoteError):  # It is invalid, or its issuer is missing. The others may still be valid.
                    self._keep_latest_expiring(self.chain.verify_credential(certificate_hash, published))

    def _keep_latest_expiring(self, certified: CertifiedNode) -> None:
        known = self.certified_nodes.get(certified.node)
        if known is None or known.expires < certified.expires:
            self.certified_nodes[certified.node] = certified


_proofs: WeakValueDictionary[tuple[str, frozenset[bytes]], _Proof] = WeakValueDictionary()
"""A cache by mesh and certificate hashes. If a bridge with hundreds of certificates adds one, only those of the same
mesh have to be verified again."""


class ForeignMembers:
    """The members of other meshes that the `certificates` of one bridge prove."""

    def __init__(self, certificates: Iterable[bytes], verifier: Verifier) -> None:
        by_mesh = _by_mesh(certificates, verifier)
        self._proofs = {mesh: _cached_proof(mesh, published, verifier) for mesh, published in by_mesh.items()}

    def grant(self, mesh: str, node: NodeKey, wall: int) -> Grant | None:
        """The permissions of a node in a mesh; None if no certificate proves its membership at Unix time `wall`."""
        proof = self._proofs.get(mesh)
        if proof is None:
            return None
        certified = proof.certified_nodes.get(node)
        if certified is None or certified.expires <= wall:
            return None
        return certified.grant

    def certificates(self, mesh: str, node: NodeKey) -> tuple[bytes, ...]:
        """The certificates that prove the membership of a node, issuers first."""
        proof = self._proofs.get(mesh)
        if proof is None or node not in proof.certified_nodes:
            return ()
        credential = proof.certified_nodes[node].credential
        return tuple(proof.chain.ancestry([credential]))

    def next_expiry(self, wall: int) -> int | None:
        """When the next certificate expires after `wall`, in seconds since 1970."""
        expiries: list[int] = []
        for proof in self._proofs.values():
            expiries += [each.expires for each in proof.certified_nodes.values() if each.expires > wall]
        return min(expiries, default=None)


def _cached_proof(mesh: str, published: Mapping[bytes, Certificate], verifier: Verifier) -> _Proof:
    cache_key = mesh, frozenset(published)
    found = _proofs.get(cache_key)
    if found is None:
        found = _proofs[cache_key] = _Proof(mesh, published, verifier)
    return found


def _by_mesh(certificates: Iterable[bytes], verifier: Verifier) -> dict[str, dict[bytes, Certificate]]:
    found: dict[str, dict[bytes, Certificate]] = {}
    for raw in certificates:
        with suppress(RemoteError):  # A route that needs a malformed certificate is rejected and reported later.
            parsed = verifier.read(raw)
            if isinstance(parsed, Certificate):
                found.setdefault(parsed.document.mesh, {})[parsed.document.hash] = parsed
    return found
