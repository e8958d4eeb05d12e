"""Finds this node's certificates, newest record, annexes and leave among the stored documents of a mesh."""

from collections.abc import Iterable

from msgspec import Struct

from smeg.crdt.chain import Chain
from smeg.documents.annexes import Annex
from smeg.documents.certificates import Certificate
from smeg.documents.keys import NodeKey, base64
from smeg.documents.records import CertifiedNode, Record
from smeg.documents.removes import Leave, Remove
from smeg.documents.verifier import Verifier
from smeg.errors import RemoteError
from smeg.model.storage.stored_mesh import StoredMesh


class PersistedState(Struct, frozen=True):
    certified: CertifiedNode
    record: Record | None
    """The newest signed record of this node. None if there is none yet, or if the database was lost."""
    annexes: tuple[Annex, ...]
    left: bool
    """Whether this node has signed a leave during its latest membership."""


def documents_mentioning(node: NodeKey, documents: Iterable[bytes]) -> tuple[bytes, ...]:
    """The documents that contain a node's key, which include all that it has signed. A substring search avoids parsing.
    `load_persisted_state` needs no other documents."""
    encoded_key = base64(node).encode()
    return tuple(raw for raw in documents if encoded_key in raw)


def load_persisted_state(stored: StoredMesh, node: NodeKey, verifier: Verifier) -> PersistedState:
    """Extract the state of `node`. Raises `RemoteError` if the stored certificate chain is invalid."""
    certified = verify_admission(stored.id, stored.admission, verifier)
    documents = map(verifier.read, stored.documents)
    own = [parsed for parsed in documents if isinstance(parsed, Record | Remove | Annex) and parsed.node == node]
    records = [parsed for parsed in own if isinstance(parsed, Record)]
    annexes = tuple(parsed for parsed in own if isinstance(parsed, Annex))
    newest = max(records, key=lambda record: record.order, default=None)
    counter = newest.counter if newest is not None else 0
    left = any(isinstance(parsed, Leave) and parsed.covers(certified.serial, counter) for parsed in own)
    return PersistedState(certified, newest, annexes, left)


def verify_admission(mesh: str, admission: Iterable[bytes], verifier: Verifier) -> CertifiedNode:
    """Verify a certificate chain (`admission`, leaf last), and return its node. Raises `RemoteError`."""
    certificates: dict[bytes, Certificate] = {}
    leaf = b""
    for raw in admission:
        parsed = verifier.read(raw)
        if isinstance(parsed, (Record, Remove, Annex)):
            raise RemoteError("malformed", "an admission must hold only certificates")
        leaf = parsed.document.hash
        certificates[leaf] = parsed
    return Chain(mesh, verifier).verify_credential(leaf, certificates)
