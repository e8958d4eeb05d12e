"""Serialises the annex in which a peer lists its devices, and decides which listings are valid.

A device (`Device`) is a plain WireGuard client without a daemon, such as a phone. It connects to the peer that
lists its key, or to a backup peer (`spare`). It is not a member, and does not gossip. Its address is derived from its
key, so a peer cannot claim a member's address for it. A device is valid until it expires, an admin evicts it
(`evictions.py`), or its primary peer removes it or stops being a member.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from ipaddress import IPv6Address
from typing import Any

import msgspec
import orjson
from msgspec import Struct

from smeg.clock_check import check_clock
from smeg.dns_labels import LABEL_RULE, did_you_mean, readable
from smeg.documents.addresses import node_id, overlay_address
from smeg.documents.annex_readers import reads_json
from smeg.documents.annexes import Annex
from smeg.documents.certificates import MAX_TIME, Role
from smeg.documents.keys import KEY_BYTES, NodeKey, from_wireguard_text, wireguard_text
from smeg.errors import LocalError
from smeg.model.devices import details as device_details
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.files import FileOptions
from smeg.model.devices.handshake_reports import published_report
from smeg.model.devices.proofs import is_proven
from smeg.model.membership.annex_table import Annexes, labelled
from smeg.model.membership.members import Members
from smeg.replacing import replace

LABEL = "static"
"""The label of the annex."""
MAX_DEVICES_PER_PEER = 64
"""Devices per peer."""
LIFETIME = 365 * 24 * 3600
"""Seconds for which a device is valid by default."""
NEVER = 253_370_764_800
"""The expiry of a device that does not expire: the year 9999, which all software can still show as a date."""
_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")


class Device(Struct, frozen=True):
    name: str
    """A DNS label."""
    wireguard: bytes
    """Its WireGuard public key, 32 bytes."""
    expires: int
    """In seconds since 1970."""
    details: DeviceDetails | None = None
    primary_peer: NodeKey | None = None
    """For a device with a backup peer: the primary peer. This is neither stored nor published."""

    def __post_init__(self) -> None:
        """Raises `ValueError`."""
        if not _NAME.fullmatch(self.name):
            raise ValueError(f"{self.name[:80]!r} is not {LABEL_RULE}{did_you_mean(self.name)}")
        if len(self.wireguard) != KEY_BYTES or self.wireguard == bytes(KEY_BYTES):
            raise ValueError("its WireGuard key is not valid")
        if type(self.expires) is not int or not 0 <= self.expires <= MAX_TIME:
            raise ValueError("its expiry time is not valid")
        if self.details is not None and self.details.wireguard != self.wireguard:
            raise ValueError("its details are those of another device")

    @property
    def display_name(self) -> str:
        """The name as it was typed. The peer publishes that spelling, so it is trusted only for the letter case."""
        name, typed = readable(self.name), self.details.typed_name if self.details is not None else ""
        return typed if typed.lower() == name else name

    @property
    def file_options(self) -> FileOptions:
        file = self.details.file if self.details is not None else None
        return file.options if file is not None and file.options is not None else FileOptions()

    def fields(self) -> dict[str, Any]:
        listed = {"name": self.name, "wireguard": wireguard_text(self.wireguard), "expires": self.expires}
        return listed if self.details is None else {**listed, "details": self.details.fields()}


Listing = tuple[NodeKey, Device]
"""A device with a peer that lists or serves it."""


class _ClientFields(Struct):
    name: str
    wireguard: str
    expires: int
    details: DeviceDetails | None = None


def read_devices(value: object) -> tuple[Device, ...]:
    """Read a list of `Device.fields`. No two may have the same name or key. Raises `ValueError`."""
    return _clients(msgspec.convert(value, list[_ClientFields]))


def _clients(listed: list[_ClientFields]) -> tuple[Device, ...]:
    if len(listed) > MAX_DEVICES_PER_PEER:
        raise ValueError(f"static clients are a list of at most {MAX_DEVICES_PER_PEER}")
    clients = tuple(
        Device(each.name, from_wireguard_text(each.wireguard), each.expires, each.details) for each in listed
    )
    if len({each.name for each in clients}) < len(clients) or len({each.wireguard for each in clients}) < len(clients):
        raise ValueError("two static clients have one name or one key")
    return clients


def body(clients: Iterable[Device]) -> bytes:
    """The body of the annex. It has no details."""
    return orjson.dumps([replace(client, details=None).fields() for client in clients])


def bodies(clients: Collection[Device]) -> dict[str, bytes]:
    """The bodies of all annexes for the devices of a peer, by label."""
    details = {device_details.label(each.name): device_details.body(each.details) for each in clients if each.details}
    return {**details, LABEL: body(clients)} if clients else {}


@reads_json(LABEL, list[_ClientFields], otherwise=(), cached=1024)
def read_body(listed: list[_ClientFields]) -> tuple[Device, ...]:
    """The inverse of `body`."""
    return _clients(listed)


def by_address(
    mesh: str, listed: Mapping[bytes, Sequence[Listing]], members: Members, annexes: Annexes
) -> dict[IPv6Address, Listing]:
    """The valid devices, each with the peer that serves it now. A device with a member's address is left out."""
    found: dict[IPv6Address, Listing] = {}
    for wireguard, claims in listed.items():
        address, held = overlay_address(mesh, wireguard), valid_listing(mesh, claims)
        if held is not None and members.at(address) is None:
            found[address] = _serving_peer(*held, members, annexes), held[1]
    return found


def listings(members: Members, annexes: Annexes, wall: int) -> dict[bytes, list[Listing]]:
    """The devices that peers list and that have not expired, by their keys. Peers with lower keys come first."""
    found: dict[bytes, list[Listing]] = {}
    for node in sorted(labelled(annexes, LABEL)):
        member = members.get(node)
        if member is None or member.role is not Role.PEER:
            continue
        for client in published_devices(annexes[node]):
            if client.expires > wall:
                has_backup = client.details is not None and client.details.spare
                listing = node, replace(client, primary_peer=node) if has_backup else client
                found.setdefault(client.wireguard, []).append(listing)
    return found


def valid_listing(mesh: str, claims: Sequence[Listing]) -> Listing | None:
    """The valid listing among those of one key. Of several, it is the only one with a proof of its peer (`proofs.py`),
    or else none. If all are from `export --static`, the first one wins, as in release 1.2."""
    if len(claims) == 1 or all(client.details is None for _, client in claims):
        return claims[0]
    proven = [
        (peer, client)
        for peer, client in claims
        if client.details is not None and is_proven(client.details.proof, client.wireguard, mesh, node_id(peer))
    ]
    return proven[0] if len(proven) == 1 else None


def backup_peer_of(client: Device, members: Members) -> NodeKey | None:
    """A device's backup peer, as long as it is a peer and has the WireGuard key in the device's config file."""
    details = client.details
    spare = members.get(NodeKey(details.spare)) if details is not None else None
    if details is None or spare is None or spare.key == client.primary_peer:
        return None
    return spare.key if spare.role is Role.PEER and spare.certified.wireguard == details.spare_wireguard else None


def _serving_peer(
    first: NodeKey, client: Device, members: Members, annexes: Mapping[NodeKey, Mapping[str, Annex]]
) -> NodeKey:
    spare, key = backup_peer_of(client, members), client.wireguard
    if spare is None or published_report(annexes, spare, key).epoch <= published_report(annexes, first, key).epoch:
        return first
    return spare


def published_devices(own: Mapping[str, Annex]) -> tuple[Device, ...]:
    """The devices in the annexes of one node, with their details."""
    return tuple(_with_details(client, own) for client in read_body(own[LABEL].body)) if LABEL in own else ()


def listed_by_anybody(annexes: Mapping[NodeKey, Mapping[str, Annex]]) -> list[Device]:
    """The devices that any node has published, valid or not."""
    return [client for node in labelled(annexes, LABEL) for client in published_devices(annexes[node])]


def _with_details(client: Device, annexes: Mapping[str, Annex]) -> Device:
    annex = annexes.get(device_details.label(client.name))
    details = None if annex is None else device_details.read_body(annex.body)
    return replace(client, details=details if details and details.wireguard == client.wireguard else None)


def with_device(clients: tuple[Device, ...], name: str, wireguard: str, wall: int, expires: int) -> tuple[Device, ...]:
    """The devices of this node with one more, which comes last. Raises `LocalError`."""
    check_clock(wall)
    clients = still_valid(clients, wall)
    try:
        client = Device(name, from_wireguard_text(wireguard), expires)
    except ValueError as error:
        raise LocalError("bad-argument", f"cannot add the device: {error}", "choose another name") from error
    if any(each.name == name for each in clients):
        hint = f"choose another name, or run `smeg-cli device renew {name}` or `smeg-cli device remove {name}`"
        raise LocalError("name-taken", f"this node already has a device called {name}", hint)
    if other := next((each for each in clients if each.wireguard == client.wireguard), None):
        raise LocalError("key-taken", f"the device {other.name} has this key", "make another key")
    if len(clients) >= MAX_DEVICES_PER_PEER:
        hint = "remove one with `smeg-cli device remove`"
        raise LocalError("too-many-static", f"a peer can have at most {MAX_DEVICES_PER_PEER} devices", hint)
    return (*clients, client)


def without_device(clients: tuple[Device, ...], name: str) -> tuple[Device, ...]:
    others = tuple(client for client in clients if client.name != name)
    if others == clients:
        known = ", ".join(client.name for client in clients) or "none"
        hint = f"devices of this node: {known}; an admin can evict those of other peers"
        raise LocalError("unknown-static", f"this node has no device called {name[:40]!r}", hint)
    return others


def still_valid(clients: Iterable[Device], wall: int) -> tuple[Device, ...]:
    return tuple(client for client in clients if client.expires > wall)
