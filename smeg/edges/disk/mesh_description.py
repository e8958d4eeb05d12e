"""Encodes and parses `mesh.json`, which holds a mesh's local state next to its key files. This module does no I/O.

The file has only public keys, which identify a wrong key file. Parsing is strict, and `encode` verifies the round trip.
During a WireGuard key rotation, the *planned* key is the next one, and the *former* key the previous one.

A new field of `StoredMesh` goes into `Description`, `Description.to_mesh` and `_describe`.
"""

import struct
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Annotated, Any

import msgspec
import orjson
from msgspec import Meta, Struct

from smeg.documents.certificates import MAX_TIME
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Secret, base64, from_base64, node_key, x25519_public
from smeg.documents.profile import read_profile
from smeg.documents.tokens import Contact
from smeg.errors import LocalError
from smeg.model.devices.device_list import Device, read_devices, with_unlisted
from smeg.model.membership.key_rotation import PlannedKey, PreviousKey
from smeg.model.storage.dormancy import Dormancy
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.model.tunnels.interface import MAX_INTERFACE_NAME
from smeg.problems.daemon import MESH_FORMAT_TOO_NEW

FORMAT = 1
MAX_DESCRIPTION_BYTES = 1 << 20
MAX_NAME_BYTES = 255
MAX_CERTIFICATES = 4096
"""The maximum number of certificates that prove this node's membership, including those of the admitting peers."""
MAX_CONTACTS = 256
MAX_ENDPOINTS = 32
PUBLIC_KEY_OF: Mapping[str, Callable[[Secret], bytes]] = {
    "wireguard": x25519_public,
    "admin": node_key,
    "root": node_key,
    "planned": x25519_public,
    "former": x25519_public,
}
"""The key files of a mesh by their stem, and how to get the public key of each."""
ROTATION_KEYS = ("planned", "former")
"""The keys of a key rotation. In the stored format, each has its own field outside `keys`."""

_DEATH_TIME = struct.Struct(">8sq")
"""An entry of `dead_since`: the key prefix of an offline member, and the Unix time of its death."""
_KEY_PREFIX = struct.Struct("8s")
"""An entry of `witnessed_deaths`: the key prefix of a member whose death this node has witnessed itself."""
_EXPIRY = struct.Struct(">q32s")
"""An entry of `expired_devices`: the expiry time and the WireGuard key of a device."""

_KEY_CHARACTERS = len(base64(bytes(KEY_BYTES)))
# The file has bytes as URL-safe base64 without padding, which is not the form that msgspec gives them.
type _Bytes = Annotated[str, Meta(min_length=1)]
type _Key = Annotated[str, Meta(min_length=_KEY_CHARACTERS, max_length=_KEY_CHARACTERS)]
type _Port = Annotated[int, Meta(ge=0, le=65535)]
type _Interface = Annotated[str, Meta(pattern=rf"\A(?!\.{{1,2}}\Z)[A-Za-z0-9_=+.-]{{1,{MAX_INTERFACE_NAME}}}\Z")]


class _Object(Struct, frozen=True, rename="camel", omit_defaults=True):
    """An object in the file. Unknown fields are ignored, because a later version may have written them."""


class _Version(_Object, frozen=True):
    format: Annotated[int, Meta(ge=1)]


class _Keys(_Object, frozen=True, forbid_unknown_fields=True):
    wireguard: _Key
    admin: _Key | None = None
    root: _Key | None = None


class _Endpoint(_Object, frozen=True):
    host: Annotated[str, Meta(min_length=1, max_length=255)]
    port: _Port

    @classmethod
    def of(cls, endpoint: Endpoint) -> _Endpoint:
        return cls(endpoint.host, endpoint.port)

    def to_endpoint(self) -> Endpoint:
        return Endpoint(self.host, self.port)


type _Endpoints = Annotated[list[_Endpoint], Meta(max_length=MAX_ENDPOINTS)]


class _Contact(_Object, frozen=True):
    curve: _Key
    endpoints: _Endpoints
    found: _Endpoint | None = None

    @classmethod
    def of(cls, contact: Contact) -> _Contact:
        found = _Endpoint.of(contact.found) if contact.found is not None else None
        return cls(base64(contact.curve), list(map(_Endpoint.of, contact.endpoints)), found)

    def to_contact(self) -> Contact:
        found = self.found.to_endpoint() if self.found is not None else None
        return Contact(from_base64(self.curve), tuple(each.to_endpoint() for each in self.endpoints), found)


class _Planned(_Object, frozen=True):
    key: _Key
    overlap: Annotated[int, Meta(ge=0)]


class _Former(_Object, frozen=True):
    key: _Key
    interface: _Interface
    listen_port: _Port
    until: int


class _Restored(_Object, frozen=True):
    at: Annotated[int, Meta(gt=0)]
    stale: bool


class _Dormant(_Object, frozen=True):
    since: Annotated[int, Meta(ge=0, le=MAX_TIME)]
    hours: Annotated[int, Meta(ge=0)]


class Description(_Version, frozen=True):
    """The layout of `mesh.json`. `StoredMesh` explains the fields."""

    id: str
    name: Annotated[str, Meta(min_length=1)]
    root: _Key
    interface: _Interface
    listen_port: _Port
    keys: _Keys
    admission: Annotated[list[_Bytes], Meta(max_length=MAX_CERTIFICATES)]
    contacts: Annotated[list[_Contact], Meta(max_length=MAX_CONTACTS)]
    profile: dict[str, Any] = msgspec.field(name="card", default_factory=dict)
    listed_devices: list[Any] = msgspec.field(name="statics", default_factory=list)
    unlisted_devices: list[Any] = msgspec.field(default_factory=list)
    planned: _Planned | None = None
    former: _Former | None = None
    restored: _Restored | None = None
    awaits_member: bool = False
    dead_since: _Bytes = ""
    witnessed_deaths: _Bytes = ""
    expired_devices: _Bytes = ""
    recent_rules: list[str] = msgspec.field(default_factory=list)
    known_at: _Endpoints = msgspec.field(default_factory=list)
    dormant: _Dormant | None = None

    def public_keys(self) -> dict[str, bytes]:
        """The public keys of the key files, by stem."""
        by_stem = msgspec.structs.asdict(self.keys)
        by_stem["planned"] = self.planned.key if self.planned is not None else None
        by_stem["former"] = self.former.key if self.former is not None else None
        return {stem: from_base64(key) for stem, key in by_stem.items() if key is not None}

    def devices(self) -> tuple[Device, ...]:
        return with_unlisted(read_devices(self.listed_devices), read_devices(self.unlisted_devices, are_listed=False))

    def to_mesh(self, secrets: Mapping[str, Secret]) -> StoredMesh:
        """The mesh with the secrets from its key files, of which it needs `wireguard`."""
        planned = None
        if self.planned is not None and "planned" in secrets:
            planned = PlannedKey(secrets["planned"], self.planned.overlap)
        former = None
        if self.former is not None and "former" in secrets:
            former = PreviousKey(secrets["former"], self.former.interface, self.former.listen_port, self.former.until)

        return StoredMesh(
            id=self.id,
            name=self.name,
            root=from_base64(self.root),
            interface=self.interface,
            listen_port=self.listen_port,
            wireguard=secrets["wireguard"],
            admission=tuple(map(from_base64, self.admission)),
            contacts=tuple(each.to_contact() for each in self.contacts),
            root_seed=secrets.get("root"),
            admin_seed=secrets.get("admin"),
            devices=self.devices(),
            profile=read_profile(self.profile),
            planned=planned,
            former=former,
            restored=self.restored.at if self.restored is not None else 0,
            stale=self.restored is not None and self.restored.stale,
            awaits_member=self.awaits_member,
            dead_since=_unpack(_DEATH_TIME, self.dead_since, "dead members"),
            witnessed_deaths=tuple(each for (each,) in _unpack(_KEY_PREFIX, self.witnessed_deaths, "witnessed deaths")),
            expired_devices=_unpack(_EXPIRY, self.expired_devices, "expired devices"),
            recent_rules=tuple(map(from_base64, self.recent_rules)),
            known_at=tuple(each.to_endpoint() for each in self.known_at),
            dormancy=Dormancy(self.dormant.since, self.dormant.hours) if self.dormant is not None else None,
        )


def _describe(mesh: StoredMesh, public_keys: Mapping[str, bytes]) -> Description:
    keys = {stem: base64(key) for stem, key in public_keys.items()}
    former = mesh.former
    return Description(
        format=FORMAT,
        id=mesh.id,
        name=mesh.name,
        root=base64(mesh.root),
        interface=mesh.interface,
        listen_port=mesh.listen_port,
        keys=_Keys(keys["wireguard"], keys.get("admin"), keys.get("root")),
        admission=list(map(base64, mesh.admission)),
        contacts=list(map(_Contact.of, mesh.contacts)),
        profile=mesh.profile.fields(),
        listed_devices=[device.fields() for device in mesh.devices if device.is_listed],
        unlisted_devices=[device.fields() for device in mesh.devices if not device.is_listed],
        planned=_Planned(keys["planned"], mesh.planned.overlap) if mesh.planned is not None else None,
        former=_Former(keys["former"], former.interface, former.port, former.until) if former is not None else None,
        restored=_Restored(mesh.restored, mesh.stale) if mesh.restored else None,
        awaits_member=mesh.awaits_member,
        dead_since=_pack(_DEATH_TIME, mesh.dead_since),
        witnessed_deaths=base64(b"".join(mesh.witnessed_deaths)),
        expired_devices=_pack(_EXPIRY, mesh.expired_devices),
        recent_rules=list(map(base64, mesh.recent_rules)),
        known_at=list(map(_Endpoint.of, mesh.known_at)),
        dormant=_Dormant(mesh.dormancy.since, mesh.dormancy.hours) if mesh.dormancy is not None else None,
    )


def _pack(layout: struct.Struct, entries: Iterable[tuple[object, ...]]) -> str:
    return base64(b"".join(layout.pack(*entry) for entry in entries))


def _unpack(layout: struct.Struct, text: str, what: str) -> tuple[Any, ...]:
    packed = from_base64(text)
    if len(packed) % layout.size:
        raise ValueError(f"mesh.json has an invalid list of {what}")
    return tuple(layout.iter_unpack(packed))


def secret_keys(mesh: StoredMesh) -> dict[str, Secret]:
    """The secrets for the mesh's key files, by stem."""
    by_stem = {
        "wireguard": mesh.wireguard,
        "admin": mesh.admin_seed,
        "root": mesh.root_seed,
        "planned": mesh.planned.secret if mesh.planned is not None else None,
        "former": mesh.former.secret if mesh.former is not None else None,
    }
    return {stem: secret for stem, secret in by_stem.items() if secret is not None}


def encode(mesh: StoredMesh, admin_key: bytes | None = None) -> bytes:
    """The `mesh.json` of a mesh. `admin_key` is the public key to name if the secret one is not at hand. Raises
    `LocalError` (`mesh-invalid`) if the result could not be read again."""
    keys = {"admin": admin_key} if admin_key is not None else {}
    keys |= {stem: PUBLIC_KEY_OF[stem](secret) for stem, secret in secret_keys(mesh).items()}
    try:
        encoded = msgspec.json.format(msgspec.json.encode(_describe(mesh, keys))) + b"\n"
        parse(encoded, mesh=mesh.id)
    except (ValueError, TypeError) as error:
        message = f"mesh {mesh.id} cannot be saved: {error}"
        raise LocalError("mesh-invalid", message, "check the arguments of the command") from error
    return encoded


@lru_cache(maxsize=2)  # A save checks the old and the new file several times.
def parse(data: bytes, mesh: str) -> Description:
    """The inverse of `encode`, and strict. Raises `ValueError`, or `LocalError` (`mesh-newer`) for a later format."""
    if len(data) > MAX_DESCRIPTION_BYTES:
        raise ValueError(f"mesh.json is longer than {MAX_DESCRIPTION_BYTES} bytes")
    fields = orjson.loads(data)
    version = msgspec.convert(fields, _Version).format
    if version > FORMAT:
        raise MESH_FORMAT_TOO_NEW.error(f"mesh.json of mesh {mesh} has format {version}; this program knows {FORMAT}")

    description = msgspec.convert(fields, Description)
    if description.id != mesh:
        raise ValueError("mesh.json belongs to another mesh")
    if len(description.name.encode()) > MAX_NAME_BYTES:
        raise ValueError(f"mesh.json has a name of more than {MAX_NAME_BYTES} bytes")
    # These decode the remaining values, so that their damage shows now, and later calls cannot fail.
    description.public_keys()
    description.to_mesh({"wireguard": Secret(bytes(KEY_BYTES))})
    return description
