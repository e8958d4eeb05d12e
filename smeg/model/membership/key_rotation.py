"""Defines the state of a WireGuard key rotation: the keys kept on disk, and the node's request for a new certificate.

The request is the annex `LABEL`. An admin's daemon responds with a renewed certificate.
"""

import msgspec
from msgspec import Struct

from smeg.commands.argument_limits import MAX_OVERLAP
from smeg.documents.annex_readers import reads_json
from smeg.documents.certificates import FormerKey
from smeg.documents.exchange_proofs import PROOF_BYTES, is_valid_proof
from smeg.documents.keys import KEY_BYTES, Secret, base64, from_base64, x25519_public
from smeg.documents.records import CertifiedNode

LABEL = "new-key"
_FORMER_PORT_OFFSET = 100
"""More than the range of ports from which a node's meshes take theirs."""
_MAX_PORT = 65535


def former_key_port(port: int) -> int:
    """The UDP port to which the old key moves. The new key keeps `port`, which firewalls and routers know."""
    above = port + _FORMER_PORT_OFFSET
    return above if above <= _MAX_PORT else port - _FORMER_PORT_OFFSET


class PlannedKey(Struct, frozen=True):
    """The new key of a node, until an admin has signed for it."""

    secret: Secret
    overlap: int
    """Seconds for which the present key stays valid after the rotation."""


class PreviousKey(Struct, frozen=True):
    """This node's replaced private key, and the interface to which it moves. `FormerKey` certifies the public key."""

    secret: Secret
    interface: str
    port: int
    until: int
    """In seconds since 1970."""

    @property
    def public(self) -> bytes:
        return x25519_public(self.secret)


class KeyRequest(Struct, frozen=True):
    wireguard: bytes
    """The new public key."""
    proof: bytes
    """The proof that the node holds the new key, as in a certificate."""
    port: int
    """The UDP port at which the present key listens during the overlap."""
    overlap: int
    """Seconds for which the present key stays valid."""

    def body(self) -> bytes:
        fields = _RequestFields(base64(self.wireguard), base64(self.proof), self.port, self.overlap)
        return msgspec.json.encode(fields)

    def is_proven(self, mesh: str, certified: CertifiedNode) -> bool:
        """Whether `proof` is valid for the new key and the node's CURVE key (ZeroMQ's transport key)."""
        return is_valid_proof(self.proof, mesh, certified.node, self.wireguard, certified.curve)

    def former(self, certified: CertifiedNode, wall: int) -> FormerKey | None:
        """The certificate's entry for the key that is replaced at the Unix time `wall`. None without an overlap."""
        return FormerKey(certified.wireguard, self.port, wall + self.overlap) if self.overlap else None


class _RequestFields(Struct):
    wireguard: str
    proof: str
    port: int
    overlap: int


@reads_json(LABEL, _RequestFields, otherwise=None)
def read_request(fields: _RequestFields) -> KeyRequest | None:
    request = KeyRequest(from_base64(fields.wireguard), from_base64(fields.proof), fields.port, fields.overlap)
    is_valid_key = len(request.wireguard) == KEY_BYTES and any(request.wireguard)
    is_in_bounds = 0 <= request.port <= _MAX_PORT and 0 <= request.overlap <= MAX_OVERLAP
    if is_valid_key and is_in_bounds and len(request.proof) == PROOF_BYTES:
        return request
    return None
