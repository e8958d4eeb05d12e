"""Sends and receives on WireGuard's own UDP port through raw sockets, for relaying and for path probes.

A raw socket gets a copy of each arriving packet. A classic BPF filter keeps only handshakes, probes, and the data
packets of sessions (receiver indices) that this host relays. WireGuard drops those that are not meant for it. Needs
CAP_NET_RAW. The WireGuard device actor and the Relay actor each have their own sockets.

Relaying in userspace is slow, so established flows are offloaded to nftables in the kernel (`relay_offload.py`).
"""

import errno
import re
import socket
import struct
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address

from smeg.documents.endpoints import Endpoint
from smeg.edges.system.datagram_batches import (
    BATCH,
    BatchReceiver,
    Datagram,
    control_data,
    control_message,
    send_batch,
    socket_address,
)
from smeg.edges.system.interfaces import MESH_PREFIX, is_internal
from smeg.edges.system.shortages import suppress_unless_shortage
from smeg.edges.system.sockets import JUMP_IF_EQUAL, attach_filter, closed_on_error, underlay_socket
from smeg.edges.underlay.addresses import source_address
from smeg.edges.underlay.short_cache import cached_for_a_second
from smeg.edges.wireguard.background_offload import BackgroundOffload
from smeg.edges.wireguard.relay_offload import RelayOffload, loopback_accepts_relayed
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.edges.wireguard.splitter import Splitter, udp_checksum
from smeg.errors import LocalError
from smeg.model.tunnels.flow import DEFAULT_SOURCE, Flow
from smeg.model.tunnels.interface import INITIATION_BYTES
from smeg.model.tunnels.local_addresses import LocalAddresses
from smeg.model.tunnels.port import OffloadResult, Outgoing
from smeg.util.public_addresses import is_public
from smeg.wire.own_pings import MAGIC
from smeg.wire.wireguard import COOKIE, COOKIE_BYTES, DATA, INITIATION, MIN_DATA_BYTES, RESPONSE, RESPONSE_BYTES

_HANDSHAKE_SIZES = {INITIATION: INITIATION_BYTES, RESPONSE: RESPONSE_BYTES, COOKIE: COOKIE_BYTES}
_HANDSHAKE_BODY = b"|".join(b".{%d}" % (size - len(header)) for header, size in _HANDSHAKE_SIZES.items())
_NEXT_PACKET_IN_BATCH = re.compile(
    rb"\0\0\0(?:"  # The three reserved bytes after the message type. A literal at the start makes the search fast.
    rb"(?<=\x04...).{9}\0\0\0"  # A data packet: its receiver index, and a little-endian counter below 2**40.
    rb"|(?<=[\x01-\x03]...)(?:%b)\Z)" % _HANDSHAKE_BODY,  # Or a handshake packet that ends the batch.
    re.DOTALL,
)
"""Matches at the second byte of the next packet in a GRO batch of data packets."""
_UDP_HEADER = struct.Struct(">HHHH")
"""Source port, destination port, length, checksum."""
_CHECKSUM_OFFSET = 6
_SOL_RAW = 255
_IPV6_CHECKSUM = 7
_MAX_SESSIONS = 1900
"""A filter has at most 4,096 instructions, and each session needs two."""
_BUFFER_BYTES = 1 << 20
_MAX_PACKETS_PER_READ = 512
_TRANSIENT_ERRORS = (errno.EAGAIN, errno.ENOBUFS)

# Instructions of a socket filter (linux/bpf_common.h). Each is its code, two jumps (if true, if false) and an operand.
_SKIP_IPV4_HEADER = (0xB1, 0, 0, 0)
_LOAD_16_BITS = 0x48  # The offsets of both loads count from the UDP header.
_LOAD_32_BITS = 0x40
_DROP = (0x06, 0, 0, 0)
_ACCEPT = (0x06, 0, 0, 0x40000)


class WireGuardPort:
    """The raw sockets and the nftables offload of one port. `smeg/model/tunnels/port.py` documents the methods."""

    def __init__(self, port: int, receives_probes: bool = True, splitter: Splitter | None = None) -> None:
        """The port closes its `splitter`."""
        self._port = port
        self._kinds = (*_HANDSHAKE_SIZES, MAGIC) if receives_probes else tuple(_HANDSHAKE_SIZES)
        self.local_addresses = LocalAddresses(_sources_for)
        self._splitter = splitter
        self._offload = RelayOffload(port, splitter)
        self._background = BackgroundOffload(self._offload)
        self._flows: Collection[Flow] | None = None
        """Those of the last `offload`."""
        self._receiver = BatchReceiver()
        self._sockets: dict[int, socket.socket] = {}
        with suppress_unless_shortage():  # CAP_NET_RAW or IPv6 may be missing. IPv4 alone makes the port usable.
            for family in (socket.AF_INET, socket.AF_INET6):
                self._sockets[family] = self._open(family)
        self.is_usable = socket.AF_INET in self._sockets

    @property
    def descriptors(self) -> tuple[int, ...]:
        of_splitter = self._splitter.descriptors if self._splitter else ()
        return *(each.fileno() for each in self._sockets.values()), *of_splitter

    def _open(self, family: socket.AddressFamily) -> socket.socket:
        raw = underlay_socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_UDP)
        with closed_on_error(raw):
            if family == socket.AF_INET6:
                raw.setsockopt(_SOL_RAW, _IPV6_CHECKSUM, _CHECKSUM_OFFSET)
                raw.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
            _attach_filter(raw, self._port, self._kinds, ())
        return raw

    def set_session_filter(self, sessions: Collection[int]) -> None:
        """Set the receiver indices whose data packets pass the filter. If they do not fit, all data packets pass."""
        # BPF loads words as big-endian, but a receiver index is little-endian.
        indices = [int.from_bytes(number.to_bytes(4, "little")) for number in sessions]
        for each in self._sockets.values():
            try:
                _attach_filter(each, self._port, self._kinds, indices if len(indices) <= _MAX_SESSIONS else None)
            except OSError:
                # The old filter and the new one need more memory than `net.core.optmem_max` allows.
                _attach_filter(each, self._port, self._kinds, None)

    def offload(self, flows: Collection[Flow]) -> None:
        self._flows = flows
        self._background.set(flows)

    @property
    def last_offload(self) -> OffloadResult:
        return self._background.result

    def can_offload_to_proxies(self) -> bool:
        return loopback_accepts_relayed()

    def offloaded_flows(self) -> Collection[Flow]:
        return self._offload.offloaded_flows() if self.is_usable else ()

    def flush_flows(self) -> None:
        self._background.close()
        self._offload.close()

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        if self._splitter and not self._splitter.deliver_leftovers():
            self.offload(self.offloaded_flows() if self._flows is None else self._flows)
        for family, each in self._sockets.items():
            for host, local, datagram in self._read(each, family):
                if len(datagram) >= _UDP_HEADER.size:
                    source, address = _decode_addresses(host, datagram[:2], local)
                    batch = datagram[_UDP_HEADER.size :]
                    self.local_addresses.note_arrival(source, address, in_session=batch[:4] in (DATA, RESPONSE))
                    for payload in split_gro_batch(batch):
                        yield source, payload

    def _read(self, raw: socket.socket, family: int) -> Iterator[tuple[bytes, bytes, bytes]]:
        """The packed source and destination address, and the UDP datagram, of each waiting packet."""
        for _ in range(_MAX_PACKETS_PER_READ // BATCH):
            packets = self._receiver.receive(raw)
            for source, info, packet in packets:
                if family == socket.AF_INET:
                    ip_header_bytes = (packet[0] & 0x0F) * 4
                    yield packet[12:16], packet[16:20], packet[ip_header_bytes:]
                else:  # IPv6 packets come without their IP header.
                    yield source[8:24], control_data(info)[:16], packet
            if len(packets) < BATCH:
                return

    def send(self, payload: bytes, to: Endpoint, local: str = DEFAULT_SOURCE) -> None:
        self.send_all([(payload, to, local)])

    def send_all(self, packets: Sequence[Outgoing]) -> None:
        """Send packets with WireGuard's port as their source. Errors are treated as packet loss."""
        for family, raw in self._sockets.items():
            is_ipv6 = family == socket.AF_INET6
            own = [each for each in packets if (":" in each[1].host) == is_ipv6]
            errors = send_batch(raw, [self._datagram(*each) for each in own])

            # The kernel refuses an address that the host has lost. Testing that first would take five system calls.
            refused = (own[index] for index, error in errors.items() if error not in _TRANSIENT_ERRORS)
            send_batch(raw, [self._datagram(payload, to, DEFAULT_SOURCE) for payload, to, local in refused if local])

    def _datagram(self, payload: bytes, to: Endpoint, local: str) -> Datagram:
        header = _UDP_HEADER.pack(self._port, to.port, _UDP_HEADER.size + len(payload), 0)
        if local:
            destination, info, addresses = _send_parameters(to.host, local)
        else:
            destination, info, addresses = _routed_parameters(to.host, to.port)
        if ":" not in to.host:  # For IPv6, the kernel computes the checksum (`_IPV6_CHECKSUM`).
            header = header[:_CHECKSUM_OFFSET] + udp_checksum(addresses, header + payload)
        return destination, info, header + payload

    def close(self) -> None:
        self._background.close()
        for each in self._sockets.values():
            each.close()
        self._sockets.clear()
        if self._splitter:
            self._splitter.close()


def open_relay_port(port: int) -> WireGuardPort:
    return WireGuardPort(port, receives_probes=False, splitter=Splitter(port))


@lru_cache(maxsize=1024)
def _decode_addresses(host: bytes, port: bytes, local: bytes) -> tuple[Endpoint, str]:
    """The source endpoint and destination address of a packet. Cached, because parsing is slow."""
    return Endpoint(str(ip_address(host)), int.from_bytes(port)), str(ip_address(local))


def _attach_filter(raw: socket.socket, port: int, kinds: Sequence[bytes], sessions: Sequence[int] | None) -> None:
    """Install the BPF filter, for these `kinds` of packets and the data with these receiver indices (None: all)."""
    instructions = [_SKIP_IPV4_HEADER] if raw.family == socket.AF_INET else []
    instructions += [(_LOAD_16_BITS, 0, 0, 2), (JUMP_IF_EQUAL, 1, 0, port), _DROP]  # The destination port.

    # The WireGuard message type, or the magic number of a probe.
    instructions += [(_LOAD_32_BITS, 0, 0, 8)]
    for kind in kinds:
        instructions += [(JUMP_IF_EQUAL, 0, 1, int.from_bytes(kind)), _ACCEPT]
    instructions += [(JUMP_IF_EQUAL, 1, 0, int.from_bytes(DATA)), _DROP]

    # The receiver index of a data packet.
    instructions += [(_LOAD_32_BITS, 0, 0, 12)]
    for index in sessions or ():
        instructions += [(JUMP_IF_EQUAL, 0, 1, index), _ACCEPT]
    instructions += [_ACCEPT if sessions is None else _DROP]
    attach_filter(raw, instructions)


def split_gro_batch(payload: bytes) -> Iterator[bytes]:
    """Split packets that GRO may have coalesced. All have the same size, except that the last may be smaller."""
    size = _HANDSHAKE_SIZES.get(payload[:4], 0)
    if payload[:4] == DATA:
        match = _NEXT_PACKET_IN_BATCH.search(payload, MIN_DATA_BYTES + 1)
        size = match.start() - 1 if match is not None else 0
    if not 0 < size < len(payload):
        yield payload
        return
    for start in range(0, len(payload), size):
        yield payload[start : start + size]


@lru_cache(maxsize=1024)
def _send_parameters(host: str, local: str) -> tuple[bytes, bytes, bytes]:
    """The socket address, the control message that selects the source `local`, and the checksum's `addresses`."""
    source = ip_address(local).packed
    to = ip_address(host).packed
    if len(source) == 4:
        info = control_message(socket.IPPROTO_IP, socket.IP_PKTINFO, struct.pack("=I4s4x", 0, source))
    else:
        info = control_message(socket.IPPROTO_IPV6, socket.IPV6_PKTINFO, struct.pack("=16sI", source, 0))
    return socket_address(to), info, source + to


@cached_for_a_second
def _routed_parameters(host: str, port: int) -> tuple[bytes, bytes, bytes]:
    """The same for the source address that the kernel's routes choose."""
    source = _routed_source(host, port)
    to = ip_address(host).packed
    packed_source = source.packed if source is not None else bytes(len(to))
    return socket_address(to), b"", packed_source + to


@cached_for_a_second
def _routed_source(host: str, port: int) -> IPv4Address | IPv6Address | None:
    return source_address(Endpoint(host, port))


def _sources_for(to: Endpoint) -> Iterator[str]:
    """The routed source address for an endpoint, then the other addresses of this host in that family."""
    routed = _routed_source(to.host, to.port)
    if routed is None:
        return
    yield str(routed)
    others = () if routed.is_loopback else _underlay_addresses()
    yield from (str(each) for each in others if each.version == routed.version and each != routed)


@cached_for_a_second
def _underlay_addresses() -> list[IPv4Address | IPv6Address]:
    """This host's addresses outside the meshes, public ones first."""
    try:
        with closing(RouteSocket()) as netlink:
            names = dict(socket.if_nameindex())
            addresses = netlink.all_addresses()
    except LocalError, OSError:
        return []

    links = {index for index, name in names.items() if not name.startswith(MESH_PREFIX) and not is_internal(name)}
    ips = (each.ip for index, each in addresses if index in links)
    routable = [ip for ip in ips if not ip.is_loopback and not ip.is_link_local]
    return sorted(routable, key=lambda ip: not is_public(ip))
