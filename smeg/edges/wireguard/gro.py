"""Finds out whether a network device joins UDP packets that arrive at WireGuard's port (generic receive offload).

The kernel does so only on request: of the program that has the port, or for all ports by the feature `rx-gro-list`.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import socket
import struct

from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.programs import FIRST_FAST_VERSION
from smeg.edges.wireguard.uapi import uapi_socket
from smeg.edges.wireguard.version_check import running_version

# From linux/sockios.h and linux/ethtool.h.
_SIOCETHTOOL = 0x8946
_GET_STRINGS = 0x1B
_GET_STRING_COUNT = 0x37
_GET_FEATURES = 0x3A
_FEATURE_NAMES = 4
_NAME_BYTES = 32
_BLOCK = struct.Struct("=8xI4x")
"""Which of 32 features are active."""
_REQUEST_BYTES = 40
"""The size of struct ifreq, at most."""


def wireguard_uses_udp_gro() -> bool:
    """Whether an interface of a mesh is run by a `wireguard-go` that asks for joined packets. That is assumed of a
    process of root, whose version a daemon with its own user cannot read."""
    return any(
        uapi_socket(name).needs_helper() or (running_version(name) or (0, 0, 0)) >= FIRST_FAST_VERSION
        for name in mesh_interfaces()
    )


def may_coalesce(link: str, wanted: bool) -> bool:
    """Whether this link may join packets, as `ethtool --show-features` shows it. Also true if that cannot be read.

    `wanted`: whether the program that has the port asks for it."""
    try:
        active = _active_features(link)
    except OSError:
        return True
    return "rx-gro-list" in active or (wanted and "rx-gro" in active)


def _active_features(link: str) -> set[str]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        names = _feature_names(probe)
        blocks = (len(names) + 31) // 32
        answer = _ask(probe, link, struct.pack("=II", _GET_FEATURES, blocks) + bytes(blocks * _BLOCK.size))
    active = [word for (word,) in _BLOCK.iter_unpack(answer[8:])]
    return {name for number, name in enumerate(names) if active[number // 32] >> number % 32 & 1}


def _feature_names(probe: socket.socket) -> list[str]:
    """They are the same for all links."""
    answer = _ask(probe, "lo", struct.pack("=IIQI", _GET_STRING_COUNT, 0, 1 << _FEATURE_NAMES, 0))
    (count,) = struct.unpack_from("=I", answer, 16)
    names = _ask(probe, "lo", struct.pack("=III", _GET_STRINGS, _FEATURE_NAMES, count) + bytes(count * _NAME_BYTES))[
        12:
    ]
    return [names[at : at + _NAME_BYTES].rstrip(b"\0").decode() for at in range(0, len(names), _NAME_BYTES)]


def _ask(probe: socket.socket, link: str, request: bytes) -> bytes:
    """The kernel writes its answer over the request."""
    buffer = ctypes.create_string_buffer(request, len(request))
    argument = struct.pack("@16sP", os.fsencode(link), ctypes.addressof(buffer))
    fcntl.ioctl(probe, _SIOCETHTOOL, argument.ljust(_REQUEST_BYTES, b"\0"))
    return buffer.raw
