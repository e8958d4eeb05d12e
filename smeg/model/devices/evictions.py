"""Encodes the evictions of devices (plain WireGuard clients). There are two forms, and either suffices.

- A mesh-wide setting has the device's WireGuard key in its name. It stays in force after its admin has left.
- An annex, a signed document that the admin's node gossips under `LABEL`, lists the keys. It has the admin's
  certificate and signature, and ends with the node's membership. It does not show when it was signed, so it ends with
  the admin's removal, too. The removal copies it into settings. Only versions before 2.0 wrote this form, and
  evictions from before 1.4.0 have no other.

Every member drops an evicted device, even if the device's own peer does not.
"""

import re
from collections.abc import Container, Iterable
from functools import lru_cache

from msgspec import Struct

from smeg.documents.addresses import mesh_id
from smeg.documents.annex_readers import reads_json
from smeg.documents.certificates import AdminCertificate, read_certificate
from smeg.documents.keys import KEY_BYTES, NodeKey, from_base64, verify
from smeg.documents.removes import SettingPart
from smeg.documents.signing import parse
from smeg.errors import RemoteError
from smeg.model.membership.annex_table import Annexes, annexes_with_label

LABEL = "static-evicted"
MAX_EVICTED = 64
"""Keys in one annex."""
_SIGNATURE_DOMAIN = b"smegmesh/1/static-evicted\0"
NOBODY: frozenset[bytes] = frozenset()
PREFIX = "evicted-device:"
_SETTING_NAME = re.compile(PREFIX + "([0-9a-f]{64})")
_SETTING_VALUE = re.compile(r"evicted ([a-z0-9.-]{0,127})(?:: (.{1,200}))?")
RemovedAdmins = tuple[tuple[bytes, int], ...]
"""The key of each removed admin, and the highest serial number of the certificates that its removal covers."""


def setting_name(wireguard: bytes) -> str:
    """The name of the setting that evicts the device with this key, whatever its value is."""
    return PREFIX + wireguard.hex()


def key_in_setting_name(setting: str) -> bytes | None:
    """The WireGuard key in the name of a setting. None if the setting evicts no device."""
    match = _SETTING_NAME.fullmatch(setting)
    return bytes.fromhex(match[1]) if match else None


def setting_value(name: str, reason: str) -> bytes:
    """Encode the device's name and the admin's reason, for the audit log. Each may be empty."""
    return (f"evicted {name}: {reason}" if reason else f"evicted {name}").encode()


def name_and_reason(value: bytes) -> tuple[str, str]:
    """The inverse of `setting_value`. Both are empty in a value that 1.4.0 has signed."""
    match = _SETTING_VALUE.fullmatch(value.decode(errors="replace"))
    if match is None:
        return "", ""
    name, reason = match.groups(default="")
    if not reason.isprintable():
        return name, ""
    return name, reason


def evicted_by_settings(parts: Iterable[SettingPart]) -> frozenset[bytes]:
    keys = (key_in_setting_name(each.setting) for each in parts)
    return frozenset(filter(None, keys))


def evicted_by_annexes(
    mesh: str, members: Container[NodeKey], annexes: Annexes, wall: int, removed: RemovedAdmins = ()
) -> frozenset[bytes]:
    """The WireGuard keys of all devices that are evicted by annexes of `members`. `wall` is in seconds since 1970."""
    bodies = (annex.body for node, annex in annexes_with_label(annexes, LABEL).items() if node in members)
    keys: set[bytes] = set()
    for body in bodies:
        found = _read_annex(mesh, body)
        if found is None:
            continue
        is_removed = any(found.admin.key == key and found.admin.serial <= serial for key, serial in removed)
        if found.admin.grant.expires > wall and not is_removed:
            keys |= found.devices
    return frozenset(keys)


def read_evictions(mesh: str, body: bytes) -> tuple[frozenset[bytes], int]:
    """The devices that an annex evicts, and the expiry of its admin's certificate. Empty for an invalid annex."""
    found = _read_annex(mesh, body)
    return (NOBODY, 0) if found is None else (found.devices, found.admin.grant.expires)


class _Evictions(Struct, frozen=True):
    devices: frozenset[bytes]
    admin: AdminCertificate


@lru_cache(maxsize=1024)
def _read_annex(mesh: str, body: bytes) -> _Evictions | None:
    try:
        return _verify_annex(mesh, body)
    except ValueError, RemoteError:
        return None


class _EvictionFields(Struct, frozen=True):
    admin: str
    devices: tuple[str, ...]
    signature: str


@reads_json(LABEL, _EvictionFields, otherwise=None)
def _read_fields(fields: _EvictionFields) -> _EvictionFields | None:
    return fields if 0 < len(fields.devices) <= MAX_EVICTED else None


def _verify_annex(mesh: str, body: bytes) -> _Evictions:
    fields = _read_fields(body)
    if fields is None:
        raise ValueError(f"no list of 1 to {MAX_EVICTED} devices")
    keys = [from_base64(each) for each in fields.devices]
    certificate = read_certificate(*parse(from_base64(fields.admin)))
    if not isinstance(certificate, AdminCertificate) or certificate.document.mesh != mesh:
        raise ValueError("no admin of this mesh")
    if mesh_id(certificate.root) != mesh or not certificate.document.signed_by(certificate.root):
        raise ValueError("an admin that the root does not know")
    if any(len(key) != KEY_BYTES for key in keys) or keys != sorted(set(keys)):
        raise ValueError("the keys are malformed, repeated or not sorted")
    if not verify(certificate.key, from_base64(fields.signature), _bytes_to_sign(mesh, keys)):
        raise ValueError("not signed by the admin")
    return _Evictions(frozenset(keys), certificate)


def _bytes_to_sign(mesh: str, keys: Iterable[bytes]) -> bytes:
    return _SIGNATURE_DOMAIN + mesh.encode() + b"\0" + b"".join(keys)
