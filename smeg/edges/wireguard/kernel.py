"""Implements the backend for kernel WireGuard, using its generic netlink family (include/uapi/linux/wireguard.h).

Peers are split across messages, because a netlink attribute holds at most 64 KiB. An interface left by a killed daemon
is adopted with its peers, so its tunnels keep working. An interface with another key is foreign, and is never changed.
"""

import struct
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from socket import AF_INET, AF_INET6, if_nametoindex

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import x25519_public
from smeg.edges.netlink.requests import (
    CHANGE,
    DUMP,
    GET,
    HEADER_BYTES,
    U16,
    U32,
    Attributes,
    Netlink,
    attribute,
    attributes,
    nested,
    number_in,
    text_attribute,
)
from smeg.edges.netlink.route_decoding import interface_name
from smeg.edges.wireguard.errors import port_in_use, translate_errors
from smeg.edges.wireguard.host_backend import HostBackend, check_key
from smeg.edges.wireguard.preshared import NO_KEY, decode_preshared_key
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import mapped, unmapped
from smeg.model.tunnels.interface import (
    DIRECT_MARK,
    InterfaceSpec,
    InterfaceState,
    PeerStats,
    RemovePeer,
    SetPeer,
    WgPeer,
)
from smeg.util.replacing import replace

MESSAGE_BYTES = 32 << 10
"""The target size of a message with peers."""
PREFIXES_PER_PART = 512
"""A peer with more allowed IPs is split into several nested attributes."""

_NETLINK_GENERIC = 16
_GENERIC_HEADER = struct.Struct("=BBxx")
"""The command, and the version of the family."""
_CONTROLLER, _GET_FAMILY, _FAMILY_ID, _FAMILY_NAME = 16, 3, 1, 2
"""The generic netlink controller (nlctrl), with its command and attributes for resolving a family name."""
_GET_DEVICE = 0
_SET_DEVICE = 1
_NAME, _PRIVATE_KEY, _PUBLIC_KEY, _LISTEN_PORT, _FWMARK, _PEERS = 2, 3, 4, 6, 7, 8
"""Attributes of a device."""
_PEER_KEY = 1
_PRESHARED_KEY = 2
_FLAGS = 3
_ENDPOINT = 4
_KEEPALIVE = 5
_LAST_HANDSHAKE, _RX_BYTES, _TX_BYTES, _ALLOWED_IPS = 6, 7, 8, 9
"""Attributes of a peer."""
_FAMILY, _ADDRESS, _PREFIX_LENGTH = 1, 2, 3
"""Attributes of an allowed IP."""

_WGPEER_F_REMOVE_ME = 1
_WGPEER_F_REPLACE_ALLOWEDIPS = 2

_TIMESPEC = struct.Struct("=qq")
_PORT = struct.Struct(">H")
_EMPTY = memoryview(b"")
_PeerParts = dict[bytes, list[Attributes]]
"""The attributes of each peer, by public key. A peer whose prefixes do not fit into one message has several parts, of
which only the first has more than the key and prefixes."""


class KernelBackend(HostBackend):
    kind = "kernel"
    link_kind = "wireguard"

    def __init__(self) -> None:
        super().__init__()
        self._netlink: Netlink | None = None
        self._family_id = 0
        """WireGuard's family id, or 0 until first use. The family may not exist before the first interface does."""

    def handshakes(self) -> Mapping[bytes, PeerStats]:
        _, peers = self._get_device(self._require_open().spec.name)
        now = time.time()
        return {key: _decode_stats(parts[0], now) for key, parts in peers.items()}

    def _create(self, spec: InterfaceSpec, ip: RouteSocket) -> Link:
        return ip.create_link(spec.name, self.link_kind)

    def _adopt(self, spec: InterfaceSpec, ip: RouteSocket, link: Link) -> None:
        device, _ = self._get_device(spec.name)
        check_key(spec, _public_key(device))

    def _configure(self, listen_port: int, mtu: int) -> None:
        interface = self._require_open()
        spec = interface.spec
        device, _ = self._get_device(spec.name)

        changes = b""
        if _public_key(device) != x25519_public(spec.private_key):
            changes += attribute(_PRIVATE_KEY, spec.private_key.reveal())
        if listen_port not in (0, number_in(device, _LISTEN_PORT)):
            changes += attribute(_LISTEN_PORT, U16.pack(listen_port))
        if number_in(device, _FWMARK) != DIRECT_MARK:
            changes += attribute(_FWMARK, U32.pack(DIRECT_MARK))

        try:
            if changes:
                self._set_device("set key, port and mark", changes)
            interface.ip.bring_up(spec.name, mtu)
        except LocalError as error:
            if error.problem.code == "port-in-use":
                raise port_in_use(spec.name, listen_port) from error
            raise

    def _read_wireguard(self, state: InterfaceState) -> InterfaceState:
        device, peers = self._get_device(self._require_open().spec.name)
        return replace(
            state,
            public_key=_public_key(device),
            listen_port=number_in(device, _LISTEN_PORT),
            fwmark=number_in(device, _FWMARK),
            peers={key: _decode_peer(key, parts) for key, parts in peers.items()},
        )

    def _set_peers(self, operations: list[SetPeer | RemovePeer]) -> None:
        for peers in _peer_attributes(operations):
            self._set_device("set peers", peers)

    def _stop_wireguard(self) -> None:
        pass  # WireGuard ends with the link.

    def _detach_wireguard(self) -> None:
        if self._netlink is not None:
            self._netlink.close()
        self._netlink = None
        self._family_id = 0

    def _get_device(self, name: str) -> tuple[Attributes, _PeerParts]:
        with translate_errors("read the WireGuard state", name):
            messages = self._request(_GET_DEVICE, DUMP, text_attribute(_NAME, name))
        device: Attributes = {}
        peers: _PeerParts = {}
        for message in messages:
            device |= message
            for _, peer in attributes(message.get(_PEERS, _EMPTY)):
                part = dict(attributes(peer))
                peers.setdefault(bytes(part[_PEER_KEY]), []).append(part)
        return device, peers

    def _set_device(self, action: str, changes: bytes) -> None:
        name = self._require_open().spec.name
        with translate_errors(action, name):
            self._request(_SET_DEVICE, CHANGE, text_attribute(_NAME, name) + changes)

    def _request(self, command: int, flags: int, body: bytes) -> list[Attributes]:
        self._netlink = self._netlink or Netlink(_NETLINK_GENERIC)
        if not self._family_id:
            query = text_attribute(_FAMILY_NAME, "wireguard")
            (family,) = _generic_request(self._netlink, _CONTROLLER, _GET_FAMILY, GET, query)
            self._family_id = number_in(family, _FAMILY_ID)
        return _generic_request(self._netlink, self._family_id, command, flags, body)


def _generic_request(netlink: Netlink, family: int, command: int, flags: int, body: bytes) -> list[Attributes]:
    replies = netlink.request(family, flags, _GENERIC_HEADER.pack(command, 1) + body)
    return [dict(attributes(reply[HEADER_BYTES + _GENERIC_HEADER.size :])) for reply in replies]


def _peer_attributes(operations: Iterable[SetPeer | RemovePeer]) -> Iterator[bytes]:
    """Yield the WGDEVICE_A_PEERS attribute of each message, in order."""
    batch: list[bytes] = []
    size = 0
    for operation in operations:
        for peer in _encode_peer_parts(operation):
            if batch and size + len(peer) > MESSAGE_BYTES:
                yield nested(_PEERS, batch)
                batch = []
                size = 0
            batch.append(peer)
            size += len(peer)
    if batch:
        yield nested(_PEERS, batch)


def _encode_peer_parts(operation: SetPeer | RemovePeer) -> Iterator[bytes]:
    match operation:
        case RemovePeer(key):
            remove_flag = attribute(_FLAGS, U32.pack(_WGPEER_F_REMOVE_ME))
            yield nested(0, (attribute(_PEER_KEY, key), remove_flag))
        case SetPeer(peer, appends_allowed_ips):
            public_key = attribute(_PEER_KEY, peer.public_key)
            flags = 0 if appends_allowed_ips else _WGPEER_F_REPLACE_ALLOWEDIPS
            header = [
                public_key,
                attribute(_FLAGS, U32.pack(flags)),
                attribute(_KEEPALIVE, U16.pack(peer.keepalive)),
                attribute(_PRESHARED_KEY, (peer.preshared or NO_KEY).reveal()),
            ]
            if peer.endpoint is not None:
                with suppress(OSError):  # The link of a link-local endpoint may have gone.
                    header.append(attribute(_ENDPOINT, _encode_endpoint(peer.endpoint)))

            # A peer without allowed IPs still needs one part.
            for start in range(0, max(len(peer.allowed_ips), 1), PREFIXES_PER_PART):
                prefixes = peer.allowed_ips[start : start + PREFIXES_PER_PART]
                allowed_ips = nested(_ALLOWED_IPS, map(_encode_allowed_ip, prefixes))
                yield nested(0, (*header, allowed_ips))
                header = [public_key]  # Further parts repeat only the key.


def _encode_allowed_ip(prefix: IPv6Network) -> bytes:
    network = unmapped(prefix)
    family = attribute(_FAMILY, U16.pack(AF_INET6 if network.version == 6 else AF_INET))
    address = attribute(_ADDRESS, network.network_address.packed)
    return nested(0, (family, address, attribute(_PREFIX_LENGTH, bytes((network.prefixlen,)))))


def _encode_endpoint(endpoint: Endpoint) -> bytes:
    """`struct sockaddr_in` or `sockaddr_in6`."""
    host, _, zone = endpoint.host.partition("%")
    address = ip_address(host)
    port = _PORT.pack(endpoint.port)
    if isinstance(address, IPv4Address):
        return U16.pack(AF_INET) + port + address.packed + bytes(8)
    flow_info = bytes(4)
    scope = if_nametoindex(zone) if zone else 0
    return U16.pack(AF_INET6) + port + flow_info + address.packed + U32.pack(scope)


def _public_key(device: Attributes) -> bytes:
    """Empty if the device has no key yet."""
    return bytes(device.get(_PUBLIC_KEY, b""))


def _decode_endpoint(address: memoryview | None) -> Endpoint | None:
    if address is None:
        return None
    (family,) = U16.unpack_from(address)
    (port,) = _PORT.unpack_from(address, 2)
    if family == AF_INET:
        return Endpoint(str(IPv4Address(bytes(address[4:8]))), port)
    host = str(IPv6Address(bytes(address[8:24])))
    (scope,) = U32.unpack_from(address, 24)
    if not scope:
        return Endpoint(host, port)
    zone = interface_name(scope)
    return Endpoint(f"{host}%{zone}", port) if zone else None  # The link may have gone.


def _decode_peer(key: bytes, parts: list[Attributes]) -> WgPeer:
    prefixes: list[IPv6Network] = []
    for part in parts:
        prefixes += [_decode_allowed_ip(each) for _, each in attributes(part.get(_ALLOWED_IPS, _EMPTY))]

    first = parts[0]
    endpoint = _decode_endpoint(first.get(_ENDPOINT))
    keepalive = number_in(first, _KEEPALIVE)
    preshared = decode_preshared_key(bytes(first.get(_PRESHARED_KEY, b"")))
    return WgPeer(key, tuple(sorted(prefixes)), endpoint, keepalive, preshared)


def _decode_allowed_ip(allowed: memoryview) -> IPv6Network:
    values = dict(attributes(allowed))
    address = bytes(values[_ADDRESS])
    length = values[_PREFIX_LENGTH][0]
    if number_in(values, _FAMILY) == AF_INET6:
        return IPv6Network((address, length))
    return mapped(IPv4Network((address, length)))


def _decode_stats(peer: Attributes, now: float) -> PeerStats:
    """`now` is wall-clock seconds, because WireGuard reports the wall-clock time of a handshake."""
    seconds, nanoseconds = _TIMESPEC.unpack(peer.get(_LAST_HANDSHAKE, bytes(_TIMESPEC.size)))
    handshake_at = seconds + nanoseconds / 1e9
    age = max(now - handshake_at, 0.0) if handshake_at else None
    return PeerStats(_decode_endpoint(peer.get(_ENDPOINT)), age, number_in(peer, _RX_BYTES), number_in(peer, _TX_BYTES))
