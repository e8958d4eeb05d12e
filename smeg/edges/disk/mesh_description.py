"""Encodes and parses `mesh.json`, which holds a mesh's local state next to its key files. This module does no I/O.

The file has only public keys, which identify a wrong key file. Parsing is strict, and `encode` verifies the round trip.
During a WireGuard key rotation, the *planned* key is the next one, and the *former* key the previous one.

The released JSON layout differs from `Description` in its nesting and packed lists, so it is converted by hand.
A new field of `StoredMesh` goes into `encode`, `Description` and `parse`, and into `MeshFolder.load`.
"""

import re
import struct
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, NamedTuple

import orjson
from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Secret, base64, from_base64, node_key, x25519_public
from smeg.documents.profile import NodeProfile, read_profile
from smeg.documents.tokens import Contact
from smeg.errors import LocalError
from smeg.model.devices.device_list import Device, read_devices, with_unlisted
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.model.tunnels.interface import MAX_INTERFACE_NAME
from smeg.problems.daemon import MESH_FORMAT_TOO_NEW

FORMAT = 1
MAX_DESCRIPTION_BYTES = 1 << 20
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
_INTERFACE = re.compile(rf"(?!\.{{1,2}}\Z)[A-Za-z0-9_=+.-]{{1,{MAX_INTERFACE_NAME}}}")


class _FormerKeyUse(NamedTuple):
    interface: str = ""
    port: int = 0
    until: int = 0


class Description(Struct, frozen=True):
    """The contents of `mesh.json`. Most fields are those of `StoredMesh`."""

    name: str
    root: bytes
    """The public root key, which is the mesh's trust anchor."""
    interface: str
    listen_port: int
    keys: Mapping[str, bytes]
    """The public keys of the key files, by stem. `wireguard` is always there."""
    admission: tuple[bytes, ...]
    """The certificates that prove this node's membership."""
    contacts: tuple[Contact, ...]
    """The last known endpoints of some members, by which this node finds the mesh again if it loses its database."""
    profile: NodeProfile
    devices: tuple[Device, ...]
    """The devices: plain WireGuard clients."""
    planned_overlap: int
    """Seconds for which the present key stays valid after a rotation; 0 if there is no planned key."""
    former: _FormerKeyUse
    """The interface and port that still use the previous key, and until when. Valid only if `keys` has `former`."""
    restored: int
    """The Unix time of the last restore from a backup, or 0. While `stale`, members may have newer documents."""
    stale: bool
    dead_since: tuple[tuple[bytes, int], ...] = ()
    expired_devices: tuple[tuple[int, bytes], ...] = ()
    known_at: tuple[Endpoint, ...] = ()
    """The gossip endpoints at which the members last knew this node. Set only after it has lost one of them."""
    witnessed_deaths: tuple[bytes, ...] = ()
    recent_rules: tuple[bytes, ...] = ()
    copied_devices: bytes = b""
    awaits_member: bool = False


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
    keys = {"admin": base64(admin_key)} if admin_key is not None else {}
    keys |= {stem: base64(PUBLIC_KEY_OF[stem](secret)) for stem, secret in secret_keys(mesh).items()}
    body = {
        "format": FORMAT,
        "id": mesh.id,
        "name": mesh.name,
        "root": base64(mesh.root),
        "interface": mesh.interface,
        "listenPort": mesh.listen_port,
        "keys": {stem: key for stem, key in keys.items() if stem not in ROTATION_KEYS},
        "admission": [base64(document) for document in mesh.admission],
        "contacts": [_contact_fields(contact) for contact in mesh.contacts],
    }

    if profile := mesh.profile.fields():
        body["card"] = profile  # The released name of the profile.
    if mesh.devices:
        body["statics"] = [device.fields() for device in mesh.devices if device.is_listed]
    if unlisted := [device.fields() for device in mesh.devices if not device.is_listed]:
        body["unlistedDevices"] = unlisted
    if (planned := mesh.planned) is not None:
        body["planned"] = {"key": keys["planned"], "overlap": planned.overlap}
    if (former := mesh.former) is not None:
        details = {"interface": former.interface, "listenPort": former.port, "until": former.until}
        body["former"] = {"key": keys["former"], **details}
    if mesh.restored:
        body["restored"] = {"at": mesh.restored, "stale": mesh.stale}
    if mesh.copied_devices:
        body["copiedDevices"] = base64(mesh.copied_devices)
    if mesh.awaits_member:
        body["awaitsMember"] = True
    if mesh.dead_since:
        body["deadSince"] = base64(b"".join(_DEATH_TIME.pack(*entry) for entry in mesh.dead_since))
    if mesh.witnessed_deaths:
        body["witnessedDeaths"] = base64(b"".join(mesh.witnessed_deaths))
    if mesh.expired_devices:
        body["expiredDevices"] = base64(b"".join(_EXPIRY.pack(*entry) for entry in mesh.expired_devices))
    if mesh.recent_rules:
        body["recentRules"] = list(map(base64, mesh.recent_rules))
    if mesh.known_at:
        body["knownAt"] = [{"host": endpoint.host, "port": endpoint.port} for endpoint in mesh.known_at]

    try:
        encoded = orjson.dumps(body, option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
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
    _check_required_fields(fields, mesh)

    overlap = _parse_overlap(fields.get("planned"))
    former = _parse_former(fields.get("former"))
    rotation_keys = {stem: fields[stem]["key"] for stem in ROTATION_KEYS if fields.get(stem) is not None}
    restored_at, stale = _parse_restored(fields.get("restored"))
    witnessed_deaths = _unpack_list(fields.get("witnessedDeaths"), _KEY_PREFIX, "witnessed deaths")
    unlisted = read_devices(fields.get("unlistedDevices", []), are_listed=False)
    return Description(
        name=fields["name"],
        root=_decode_bytes(fields["root"], KEY_BYTES),
        interface=fields["interface"],
        listen_port=fields["listenPort"],
        keys={stem: _decode_bytes(key, KEY_BYTES) for stem, key in (fields["keys"] | rotation_keys).items()},
        admission=tuple(_decode_bytes(document) for document in fields["admission"]),
        contacts=tuple(_parse_contact(contact) for contact in fields["contacts"]),
        profile=_parse_profile(fields.get("card", {})),
        devices=with_unlisted(read_devices(fields.get("statics", [])), unlisted),
        planned_overlap=overlap,
        former=former,
        restored=restored_at,
        stale=stale,
        dead_since=_unpack_list(fields.get("deadSince"), _DEATH_TIME, "dead members"),
        expired_devices=_unpack_list(fields.get("expiredDevices"), _EXPIRY, "expired devices"),
        known_at=_parse_endpoints(fields.get("knownAt", [])),
        witnessed_deaths=tuple(prefix for (prefix,) in witnessed_deaths),
        recent_rules=_parse_recent_rules(fields.get("recentRules", [])),
        copied_devices=_decode_bytes(fields["copiedDevices"]) if "copiedDevices" in fields else b"",
        awaits_member=fields.get("awaitsMember") is True,
    )


def _check_required_fields(fields: object, mesh: str) -> None:
    match fields:
        case {"format": int(version)} if version > FORMAT:
            message = f"mesh.json of mesh {mesh} has format {version}; this program knows {FORMAT}"
            raise MESH_FORMAT_TOO_NEW.error(message)
        case {
            "format": 1,
            "id": str(id_),
            "name": str(name),
            "root": str(),
            "interface": str(interface),
            "listenPort": int(port),
            "keys": {"wireguard": str(), **others},
            "admission": list(admission),
            "contacts": list(contacts),
        }:
            if id_ != mesh:
                raise ValueError("mesh.json belongs to another mesh")
            is_valid_name = 0 < len(name.encode()) <= 255
            if not (is_valid_name and _INTERFACE.fullmatch(interface) and _is_port(port)):
                raise ValueError("mesh.json has an invalid name, interface or port")
            has_unknown_keys = any(stem not in PUBLIC_KEY_OF or stem in ROTATION_KEYS for stem in others)
            if has_unknown_keys or len(admission) > MAX_CERTIFICATES or len(contacts) > MAX_CONTACTS:
                raise ValueError("mesh.json has an unknown key, or too many certificates or contacts")
        case _:
            raise ValueError("mesh.json lacks a field, or one has the wrong type")


def _unpack_list(value: object, entry: struct.Struct, what: str) -> tuple[Any, ...]:
    packed = _decode_bytes(value) if value is not None else b""
    if len(packed) % entry.size:
        raise ValueError(f"mesh.json has an invalid list of {what}")
    return tuple(entry.iter_unpack(packed))


def _parse_recent_rules(value: object) -> tuple[bytes, ...]:
    if not isinstance(value, list):
        raise ValueError("mesh.json has an invalid list of recent rules")
    return tuple(b"" if each == "" else _decode_bytes(each) for each in value)


def _parse_restored(value: object) -> tuple[int, bool]:
    match value:
        case None:
            return 0, False
        case {"at": int(at), "stale": bool(stale)} if at > 0:
            return at, stale
    raise ValueError("mesh.json has an invalid time of restoring")


def _parse_overlap(planned: object) -> int:
    match planned:
        case None:
            return 0
        case {"key": _, "overlap": int(overlap)} if overlap >= 0:
            return overlap
    raise ValueError("mesh.json has an invalid planned key")


def _parse_former(former: object) -> _FormerKeyUse:
    match former:
        case None:
            return _FormerKeyUse()
        case {"key": _, "interface": str(interface), "listenPort": int(port), "until": int(until)}:
            if _INTERFACE.fullmatch(interface) and _is_port(port):
                return _FormerKeyUse(interface, port, until)
    raise ValueError("mesh.json has an invalid former key")


def _decode_bytes(value: object, length: int | None = None) -> bytes:
    data = from_base64(value) if isinstance(value, str) else b""
    has_wrong_length = length is not None and len(data) != length
    if not data or has_wrong_length:
        raise ValueError("mesh.json has an invalid key or certificate")
    return data


def _is_port(value: object) -> bool:
    return type(value) is int and 0 <= value <= 65535


def _parse_profile(value: object) -> NodeProfile:
    if not isinstance(value, dict):
        raise ValueError("mesh.json has an invalid profile")
    return read_profile(value)


def _contact_fields(contact: Contact) -> dict[str, object]:
    """A member's CURVE key (ZeroMQ's transport key), its published `endpoints`, and the endpoint in an invitation code
    at which it was `found`, if any."""
    endpoints = [{"host": endpoint.host, "port": endpoint.port} for endpoint in contact.endpoints]
    fields: dict[str, object] = {"curve": base64(contact.curve), "endpoints": endpoints}
    if contact.found is not None:
        fields["found"] = {"host": contact.found.host, "port": contact.found.port}
    return fields


def _parse_contact(value: object) -> Contact:
    match value:
        case {"curve": curve_key, "endpoints": list(endpoints), **optional} if len(endpoints) <= MAX_ENDPOINTS:
            found = _parse_endpoint(optional["found"]) if "found" in optional else None
            return Contact(_decode_bytes(curve_key, KEY_BYTES), tuple(map(_parse_endpoint, endpoints)), found)
    raise ValueError("mesh.json has an invalid contact")


def _parse_endpoints(value: object) -> tuple[Endpoint, ...]:
    if not isinstance(value, list) or len(value) > MAX_ENDPOINTS:
        raise ValueError("mesh.json has an invalid list of endpoints")
    return tuple(map(_parse_endpoint, value))


def _parse_endpoint(value: object) -> Endpoint:
    match value:
        case {"host": str(host), "port": int(port)} if 0 < len(host) <= 255 and _is_port(port):
            return Endpoint(host, port)
    raise ValueError("mesh.json has an invalid endpoint")
