"""Encodes and decodes the messages of WireGuard's generic netlink family about a device and its peers.

pyroute2 is not used for this, because it takes 60 ms to decode the state of 1,000 peers, which is read every few
seconds. Source: the kernel's include/uapi/linux/wireguard.h.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from socket import AF_INET, AF_INET6, if_indextoname, if_nametoindex

from smeg.documents.endpoints import Endpoint
from smeg.edges.wireguard.attributes import attribute, attributes, nested
from smeg.edges.wireguard.preshared import NO_KEY, preshared
from smeg.model.device import PeerStats, RemovePeer, SetPeer, WgPeer
from smeg.model.ipv4 import mapped, plain

MESSAGE_BYTES = 32 << 10
"""The approximate size of a message with peers in bytes. The length of an attribute has only 16 bits."""
PREFIXES_IN_PIECE = 512
"""The most prefixes of one peer in one message. Further messages have the others."""

NAME, PRIVATE_KEY, PUBLIC_KEY, LISTEN_PORT, FWMARK, PEERS = 2, 3, 4, 6, 7, 8
"""Attributes of a device."""
_PEER_KEY, _PRESHARED_KEY, _FLAGS, _ENDPOINT, _KEEPALIVE = 1, 2, 3, 4, 5
_LAST_HANDSHAKE, _RECEIVED, _SENT, _ALLOWED_IPS = 6, 7, 8, 9
"""Attributes of a peer."""
_FAMILY, _ADDRESS, _LENGTH = 1, 2, 3
"""Attributes of an allowed IP."""

_REMOVE = 1
_REPLACE_ALLOWED_IPS = 2

U16, U32 = struct.Struct("=H"), struct.Struct("=I")
_U64 = struct.Struct("=Q")
_TIME = struct.Struct("=qq")
_PORT = struct.Struct(">H")
_SCOPE = struct.Struct("=I")


@dataclass(slots=True)
class HeldDevice:
    """The state of a device as the kernel reports it."""

    public_key: bytes = b""
    listen_port: int = 0
    fwmark: int = 0
    parts: dict[bytes, list[dict[int, memoryview]]] = field(default_factory=dict)
    """The attributes of each peer, by public key. If the prefixes of a peer do not fit into one message, it has several
    parts."""

    @classmethod
    def read(cls, messages: Iterable[memoryview]) -> HeldDevice:
        found = cls()
        for message in messages:
            for kind, value in attributes(message):
                if kind == PUBLIC_KEY:
                    found.public_key = bytes(value)
                elif kind == LISTEN_PORT:
                    (found.listen_port,) = U16.unpack(value)
                elif kind == FWMARK:
                    (found.fwmark,) = U32.unpack(value)
                elif kind == PEERS:
                    for _, peer in attributes(value):
                        part = dict(attributes(peer))
                        found.parts.setdefault(bytes(part[_PEER_KEY]), []).append(part)
        return found

    def peers(self) -> dict[bytes, WgPeer]:
        """The peers by public key."""
        return {key: _peer(key, parts) for key, parts in self.parts.items()}

    def handshakes(self, now: float) -> dict[bytes, PeerStats]:
        """The handshakes by public key. `now` is wall-clock seconds, because WireGuard reports the wall-clock time of a
        handshake."""
        return {key: _handshake(parts[0], now) for key, parts in self.parts.items()}


def pieces(operations: Iterable[SetPeer | RemovePeer]) -> Iterator[bytes]:
    """The attribute with peers for each message, in order."""
    piece: list[bytes] = []
    size = 0
    for operation in operations:
        for peer in _written(operation):
            if piece and size + len(peer) > MESSAGE_BYTES:
                yield nested(PEERS, piece)
                piece, size = [], 0
            piece.append(peer)
            size += len(peer)
    if piece:
        yield nested(PEERS, piece)


def _written(operation: SetPeer | RemovePeer) -> Iterator[bytes]:
    """A peer, split into several parts if it has many prefixes."""
    match operation:
        case RemovePeer(key):
            yield nested(0, (attribute(_PEER_KEY, key), attribute(_FLAGS, U32.pack(_REMOVE))))
        case SetPeer(peer, adds):
            about = [
                attribute(_PEER_KEY, peer.public_key),
                attribute(_FLAGS, U32.pack(0 if adds else _REPLACE_ALLOWED_IPS)),
                attribute(_KEEPALIVE, U16.pack(peer.keepalive)),
                attribute(_PRESHARED_KEY, (peer.preshared or NO_KEY).reveal()),
            ]
            if peer.endpoint is not None:
                about.append(attribute(_ENDPOINT, _socket_address(peer.endpoint)))
            for start in range(0, max(len(peer.allowed_ips), 1), PREFIXES_IN_PIECE):
                prefixes = peer.allowed_ips[start : start + PREFIXES_IN_PIECE]
                yield nested(0, (*about, nested(_ALLOWED_IPS, map(_allowed, prefixes))))
                about = about[:1]


def _allowed(prefix: IPv6Network) -> bytes:
    known = plain(prefix)
    family = attribute(_FAMILY, U16.pack(AF_INET6 if known is prefix else AF_INET))
    address = attribute(_ADDRESS, known.network_address.packed)
    return nested(0, (family, address, attribute(_LENGTH, bytes((known.prefixlen,)))))


def _socket_address(endpoint: Endpoint) -> bytes:
    """`struct sockaddr_in` or `sockaddr_in6`."""
    host, _, zone = endpoint.host.partition("%")
    address = ip_address(host)
    port = _PORT.pack(endpoint.port)
    if isinstance(address, IPv4Address):
        return U16.pack(AF_INET) + port + address.packed + bytes(8)
    return U16.pack(AF_INET6) + port + bytes(4) + address.packed + _SCOPE.pack(if_nametoindex(zone) if zone else 0)


def _endpoint(address: memoryview | None) -> Endpoint | None:
    if address is None:
        return None
    (family,), (port,) = U16.unpack_from(address), _PORT.unpack_from(address, 2)
    if family == AF_INET:
        return Endpoint(str(IPv4Address(bytes(address[4:8]))), port)
    host, (scope,) = str(IPv6Address(bytes(address[8:24]))), _SCOPE.unpack_from(address, 24)
    return Endpoint(f"{host}%{if_indextoname(scope)}" if scope else host, port)


def _peer(key: bytes, parts: list[dict[int, memoryview]]) -> WgPeer:
    prefixes = [_prefix(each) for part in parts for _, each in attributes(part.get(_ALLOWED_IPS, _NOTHING))]
    (keepalive,) = U16.unpack(parts[0].get(_KEEPALIVE, bytes(2)))
    shared = preshared(bytes(parts[0].get(_PRESHARED_KEY, b"")))
    return WgPeer(key, tuple(sorted(prefixes)), _endpoint(parts[0].get(_ENDPOINT)), keepalive, shared)


def _prefix(allowed: memoryview) -> IPv6Network:
    values = dict(attributes(allowed))
    address, length = bytes(values[_ADDRESS]), values[_LENGTH][0]
    if U16.unpack(values[_FAMILY]) == (AF_INET6,):
        return IPv6Network((address, length))
    return mapped(IPv4Network((address, length)))


def _handshake(part: dict[int, memoryview], now: float) -> PeerStats:
    seconds, nanoseconds = _TIME.unpack(part.get(_LAST_HANDSHAKE, bytes(_TIME.size)))
    (received,), (sent,) = (_U64.unpack(part.get(kind, bytes(8))) for kind in (_RECEIVED, _SENT))
    at = seconds + nanoseconds / 1e9
    return PeerStats(
        endpoint=_endpoint(part.get(_ENDPOINT)), age=max(now - at, 0.0) if at else None, received=received, sent=sent
    )


_NOTHING = memoryview(b"")
