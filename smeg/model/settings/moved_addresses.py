"""Encodes the setting by which an admin lets a moved device keep an IPv4 address that its new peer may not assign."""

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv4Address

from smeg.documents.keys import NodeKey
from smeg.model.settings.merged_state import MergedState

PREFIX = "device-address:"


def setting_name(wireguard: bytes) -> str:
    return PREFIX + wireguard.hex()


def setting_value(peer: NodeKey, address: IPv4Address) -> bytes:
    return f"{peer.hex()} {address}".encode()


def read_moved_addresses(states: Mapping[str, MergedState]) -> dict[bytes, tuple[NodeKey, IPv4Address]]:
    """By the device's key. A malformed setting grants nothing."""
    found = {}
    for name, state in states.items():
        with suppress(ValueError):
            peer, address = (state.setting.value if state.setting else b"").decode().split()
            found[bytes.fromhex(name.removeprefix(PREFIX))] = NodeKey(bytes.fromhex(peer)), IPv4Address(address)
    return found
