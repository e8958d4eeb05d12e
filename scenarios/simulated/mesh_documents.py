"""Signs the certificates and node records of a large mesh directly, as if all members had joined.

This skips the join protocol, whose messages would be quadratic in the number of members.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping

from actors.mesh.mesh_creation import create_mesh
from smeg.documents.admin_documents import confirmation_part, seal_confirmation
from smeg.documents.certificates import ALL_PREFIXES, Grant, certify_node, new_countersignature, new_invite
from smeg.documents.certificates import Role as NodeRole
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, Secret, new_secret, node_key
from smeg.documents.presence_reports import DAY, PresenceReport
from smeg.documents.records import seal_record
from smeg.documents.signing import Document, parse
from smeg.model.membership.record_settings import MeshSettings, RoleSetting
from smeg.util.replacing import replace

GOSSIP_PORT = 51800
WIREGUARD_PORT = 51820
AGE = 24 * 3600
"""Seconds since the mesh was created."""
LIFETIME = 300 * 24 * 3600


class MeshDocuments:
    """Creates a mesh that `identity` founded `AGE` seconds ago, with an invitation for `members` nodes.

    `curve` is the founder's secret transport key, `wall` the current Unix time, and `entropy` returns random bytes. If
    `trusted`, members may advertise any prefix, including default routes.
    """

    def __init__(
        self,
        name: str,
        identity: Secret,
        curve: Secret,
        members: int,
        wall: int,
        entropy: Callable[[int], bytes],
        trusted: bool = False,
    ) -> None:
        self._founder = identity
        self._since = wall - AGE
        self._expires = wall + LIFETIME
        wireguard = new_secret(entropy)
        self.mesh = create_mesh(name, identity, curve, wireguard, name, WIREGUARD_PORT, entropy, self._since)
        assert self.mesh.admin_seed is not None
        admin, own = (parse(raw)[0] for raw in self.mesh.admission)
        self._admin, self.credential = admin, own.hash
        """The hash of the founder's credential."""
        self._seed = new_secret(entropy)
        self._prefixes = ALL_PREFIXES if trusted else ()
        grant = Grant(NodeRole.PEER, self._prefixes, trusted, self._expires)
        self._trusted = trusted
        self.invite = new_invite(
            admin, self.mesh.admin_seed, node_key(self._seed), self._since, members, self._expires, grant
        )
        self.shared = (*self.mesh.admission, self.invite.raw)
        """The certificate chain that all members' certificates depend on."""

    def admit(
        self, key: NodeKey, wireguard: bytes, curve: bytes, role: NodeRole, expires: int | None = None
    ) -> tuple[Document, Document]:
        """Sign a node's certificate for these public keys, and the founder's countersignature (the node's credential).
        `expires` is a Unix time, by default `LIFETIME` from now."""
        grant = Grant(role, self._prefixes, self._trusted, self._expires if expires is None else expires)
        certificate = certify_node(self.invite, self._seed, key, wireguard, curve, self._since, grant)
        return certificate, new_countersignature(certificate, self.credential, self._since, self._founder)

    def confirm(self, members: Iterable[NodeKey]) -> Iterator[bytes]:
        """Sign the documents by which the founder confirms long-standing members."""
        parts: defaultdict[int, list[NodeKey]] = defaultdict(list)
        for key in members:
            parts[confirmation_part(key)].append(key)
        assert self.mesh.admin_seed is not None
        for part, keys in parts.items():
            yield seal_confirmation(self.mesh.id, self._admin, self.mesh.admin_seed, part, self._since, keys).raw

    def record(
        self,
        name: str,
        address: str,
        credential: bytes,
        identity: Secret,
        role: NodeRole,
        via: tuple[NodeKey, ...] = (),
        extra: Mapping[str, str] | None = None,
    ) -> bytes:
        """Sign a node's first record, with `extra` fields. A client publishes its relays `via`, not endpoints."""
        settings = MeshSettings(name, RoleSetting(role), (Endpoint(address, GOSSIP_PORT),), keepalive=25)
        own = settings.own_record(role, WIREGUARD_PORT)
        if role is NodeRole.CLIENT:
            own = replace(own, gossip=(), wireguard=(), via=via)
        if extra is not None:
            own = replace(own, extra=extra)
        today = self._since // DAY
        own = replace(own, presence_report=PresenceReport(today, today).packed())
        return seal_record(self.mesh.id, own, 1, credential, identity, node_key(identity)).raw
