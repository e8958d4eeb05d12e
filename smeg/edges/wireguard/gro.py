"""Detects whether GRO (generic receive offload) may coalesce the UDP packets that arrive at WireGuard's port.

The kernel coalesces UDP if the receiving socket has set UDP_GRO, or for all ports if the NIC has `rx-gro-list` on.
"""

import ctypes
import fcntl
import os
import socket
import struct

from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.wireguard.programs import FIRST_BATCHING_VERSION
from smeg.edges.wireguard.uapi import uapi_socket
from smeg.edges.wireguard.version_check import running_version

# From linux/sockios.h and linux/ethtool.h.
_SIOCETHTOOL = 0x8946
_ETHTOOL_GSTRINGS = 0x1B
_ETHTOOL_GSSET_INFO = 0x37
_ETHTOOL_GFEATURES = 0x3A
_ETH_SS_FEATURES = 4
_NAME_BYTES = 32
_FEATURE_BLOCK = struct.Struct("=8xI4x")
"""The `active` bitmap in struct ethtool_get_features_block."""
_MAX_IFREQ_BYTES = 40


def wireguard_uses_udp_gro() -> bool:
    """Whether any mesh interface is run by a wireguard-go that sets UDP_GRO. This is assumed for a root process, whose
    version an unprivileged daemon cannot read."""
    for name in mesh_interfaces():
        if uapi_socket(name).needs_helper():
            return True
        version = running_version(name)
        if version and version >= FIRST_BATCHING_VERSION:
            return True
    return False


def may_coalesce(link: str, socket_uses_gro: bool) -> bool:
    """Whether this link's features (`ethtool --show-features`) allow UDP GRO. True if they cannot be read."""
    try:
        active = _active_features(link)
    except OSError:
        return True
    return "rx-gro-list" in active or (socket_uses_gro and "rx-gro" in active)


def _active_features(link: str) -> set[str]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        names = _feature_names(sock)
        blocks = (len(names) + 31) // 32
        request = struct.pack("=II", _ETHTOOL_GFEATURES, blocks) + bytes(blocks * _FEATURE_BLOCK.size)
        response = _ethtool(sock, link, request)

    bitmaps = [word for (word,) in _FEATURE_BLOCK.iter_unpack(response[8:])]  # After `cmd` and `size`.
    active: set[str] = set()
    for number, name in enumerate(names):
        block, bit = divmod(number, 32)
        if bitmaps[block] & (1 << bit):
            active.add(name)
    return active


def _feature_names(sock: socket.socket) -> list[str]:
    """The names by bit number. They are the same for all links."""
    response = _ethtool(sock, "lo", struct.pack("=IIQI", _ETHTOOL_GSSET_INFO, 0, 1 << _ETH_SS_FEATURES, 0))
    *_, count = struct.unpack("=IIQI", response)  # struct ethtool_sset_info

    request = struct.pack("=III", _ETHTOOL_GSTRINGS, _ETH_SS_FEATURES, count) + bytes(count * _NAME_BYTES)
    names = _ethtool(sock, "lo", request)[12:]  # After `cmd`, `string_set` and `len`.
    return [names[at : at + _NAME_BYTES].rstrip(b"\0").decode() for at in range(0, len(names), _NAME_BYTES)]


def _ethtool(sock: socket.socket, link: str, request: bytes) -> bytes:
    """Run an ethtool ioctl. The kernel overwrites the request buffer with its response."""
    buffer = ctypes.create_string_buffer(request, len(request))
    argument = struct.pack("@16sP", os.fsencode(link), ctypes.addressof(buffer))
    fcntl.ioctl(sock, _SIOCETHTOOL, argument.ljust(_MAX_IFREQ_BYTES, b"\0"))
    return buffer.raw
