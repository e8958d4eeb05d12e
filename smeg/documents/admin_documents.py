"""Signs admin changes, which appoint and remove admins, and the other documents of admins in the form of an eviction.

`removes` reads them, and lists their types. The root key signs admin changes, too, under a certificate that makes it an
admin.
"""

from __future__ import annotations

from collections.abc import Iterable

from smeg.documents.certificates import (
    EVERYWHERE,
    MAX_TIME,
    AdminCertificate,
    Grant,
    InviteCertificate,
    Role,
    new_admin,
)
from smeg.documents.keys import NodeKey, Secret, node_key
from smeg.documents.records import MAX_ADMITTED, MAX_PARTS
from smeg.documents.removes import (
    AdminChange,
    Eviction,
    InviteEnd,
    admin_change_key,
    confirmation_key,
    key_prefixes,
    lasting_eviction_key,
    seal_evict,
)
from smeg.documents.signing import Document, encode
from smeg.moved import departed

LISTS = 16
"""Lists of history entries that an admin keeps. Each has at most `MAX_ADMITTED` entries."""

__getattr__ = departed(__name__)


def root_certificate(root: Secret) -> Document:
    """The certificate under which the root key itself signs. It is always the same one."""
    return new_admin(root, node_key(root), 0, Grant(Role.PEER, EVERYWHERE, True, MAX_TIME))


def seal_admin_change(
    mesh: str,
    about: AdminCertificate,
    by: Document,
    seed: Secret,
    serial: int = 0,
    stands: Iterable[bytes] = (),
    appoints: bool = False,
    part: int = 0,
    parts: int = 1,
) -> Document:
    """Make `about` an admin, or end this certificate and all earlier ones of the same key.

    `by` is the certificate of the admin that signs, and `seed` the seed of its key. `stands` has the first 8 bytes of
    the hashes of documents by the removed admin that stay valid. If one document has no room for all of them, it is one
    of several `parts`.
    """
    signer = node_key(seed)
    more = {"admin": encode(about.document.raw), "appoints": appoints, "at": serial}
    more |= {"part": part, "parts": parts} if parts > 1 else {}
    key = admin_change_key(about.key, signer, appoints, part if parts > 1 else None)
    kept = frozenset(stands)
    return seal_evict(mesh, key, max(serial, about.serial), by, seed, kept, "", more=more)


def seal_admin_removal(
    mesh: str, about: AdminCertificate, by: Document, seed: Secret, serial: int, stands: Iterable[bytes]
) -> list[Document]:
    """End an admin, in as many documents as `stands` needs. It has at most `MAX_PARTS` times `MAX_ADMITTED` hashes."""
    kept = sorted(stands)
    chunks = [kept[at : at + MAX_ADMITTED] for at in range(0, max(1, len(kept)), MAX_ADMITTED)]
    return [
        seal_admin_change(mesh, about, by, seed, serial, chunk, part=part, parts=len(chunks))
        for part, chunk in enumerate(chunks)
    ]


def seal_confirmation(
    mesh: str, by: Document, seed: Secret, part: int, serial: int, nodes: Iterable[NodeKey]
) -> Document:
    """Confirm these nodes, which all have the same `part_of`. They stay, whatever others do with the token by which
    they came."""
    more = {"confirms": part, "at": serial}
    kept = key_prefixes(nodes)
    return seal_evict(mesh, confirmation_key(node_key(seed), part), serial, by, seed, kept, "", more=more)


def part_of(node: NodeKey) -> int:
    """The number of the list in which an admin confirms a node. There are several lists, so a new member changes only a
    small one."""
    return 1 + node[0] % MAX_PARTS


def is_expiry(evict: Eviction, invite: InviteCertificate) -> bool:
    """Whether this ends an invitation because it had expired."""
    return isinstance(evict, InviteEnd) and evict.at >= invite.deadline


def seal_lasting(
    mesh: str, evict: Eviction, by: Document, seed: Secret, admitted: frozenset[bytes], closed: bool, at: int = 0
) -> Document:
    """Sign an evict again so that it lasts, with the nodes that stay in spite of it.

    Under the node's own key there is room for one evict. So a later one would take back what only the earlier one says.
    """
    key = lasting_eviction_key(evict.evicted, evict.invite, node_key(seed))
    more = {"evicted": encode(evict.evicted), "at": at}
    return seal_evict(mesh, key, evict.serial, by, seed, admitted, "", evict.invite or None, closed, more)


def is_valid_admin_change(remove: AdminChange, about: AdminCertificate, by: AdminCertificate) -> bool:
    """Whether the admin `by` may have signed this admin change about `about`, and it is kept under the right key. There
    are no admin changes about the root key."""
    key = admin_change_key(about.key, by.key, remove.appoints, remove.part if remove.parts > 1 else None)
    return about.key != about.root and remove.node == key and remove.serial >= about.serial
