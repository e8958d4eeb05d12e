"""Defines the persistent state of one mesh as a value. `smeg.edges.disk` reads and writes it."""

from dataclasses import dataclass, field

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret
from smeg.documents.profile import EMPTY_PROFILE, NodeProfile
from smeg.documents.tokens import Contact
from smeg.errors import Problem
from smeg.model.devices.device_list import Device
from smeg.model.devices.device_states import States
from smeg.model.membership.key_rotation import PlannedKey, PreviousKey
from smeg.model.storage.dormancy import Dormancy
from smeg.model.storage.manifest import Manifest


@dataclass(frozen=True, slots=True)
class StoredMesh:
    """The keys are in files of mode 0600, beside the description in `mesh.json`. The documents are in the database. So
    if the database is lost, no key and no membership is lost."""

    id: str
    name: str
    root: bytes
    """The mesh's Ed25519 root public key, 32 bytes."""
    interface: str
    listen_port: int
    wireguard: Secret = field(repr=False)
    admission: tuple[bytes, ...]
    """This node's own chain of certificates as signed bytes, beginning with the one that the root key signed."""
    contacts: tuple[Contact, ...] = ()
    """The last known endpoints of some members, by which this node finds the mesh again if it loses its database."""
    root_seed: Secret | None = field(default=None, repr=False)
    """Only on the node that created the mesh, until its owner moves the key away."""
    admin_seed: Secret | None = field(default=None, repr=False)
    documents: tuple[bytes, ...] = field(default=(), repr=False)
    """All signed documents that are known: this node's own and those of others."""
    devices: tuple[Device, ...] = ()
    """The devices that this peer has added."""
    device_states: States = field(default=(), repr=False)
    """The last change of each of these devices, and of removed ones. They have their own file, which 2.0.0 keeps."""
    profile: NodeProfile = EMPTY_PROFILE
    """This node's alias, description and services in this mesh."""
    planned: PlannedKey | None = None
    """During a key rotation: the key that replaces `wireguard` once an admin has certified it."""
    former: PreviousKey | None = None
    """The key that `wireguard` has replaced."""
    worked: tuple[Endpoint, ...] = ()
    """Endpoints at which WireGuard responded after others had failed, the latest first. They have their own file."""
    restored: int = 0
    """When this was last restored from a backup, in seconds since 1970. 0 if never."""
    stale: bool = False
    """Whether this comes from a backup, so that the other members may know newer documents of this node."""
    dead_since: tuple[tuple[bytes, int], ...] = ()
    """The first 8 bytes of the key of each offline member, and since when it is offline in seconds since 1970."""
    expired_devices: tuple[tuple[int, bytes], ...] = ()
    """The expiry and the WireGuard key of each expired device that another peer has added, and that could fail over to
    this node. They are stored so that no clock change revives such a device."""
    known_at: tuple[Endpoint, ...] = ()
    """This node's gossip endpoints when it last heard a member. Empty while it still publishes all of them."""
    witnessed_deaths: tuple[bytes, ...] = ()
    """The key prefixes in `dead_since` whose failure this node observed itself, so that the time is accurate."""
    manifest: Manifest = field(default=Manifest(), repr=False, compare=False)
    """The list of admin documents that the database must contain, which reveals lost ones. This is its state when the
    mesh was loaded: it has a file of its own, which only `SaveManifest` changes."""
    recent_rules: tuple[bytes, ...] = field(default=(), repr=False)
    """On an admin: the last two access rules in force outside a trial, compressed. An empty value means no rules."""
    awaits_member: bool = False
    """Whether no member has answered since the last restore."""
    dormancy: Dormancy | None = None
    """Set while this node is evicted, and keeps the mesh in case that is undone."""


class EndedMesh(Struct, frozen=True):
    """A membership of this node that ended without its user's command, for example by an eviction."""

    mesh: str
    problem: Problem
    """The reason, and what to do."""
    at: int
    """In seconds since 1970."""
