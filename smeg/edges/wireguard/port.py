"""Receives and sends packets on WireGuard's own UDP port, beside WireGuard.

A raw socket gets copies of what arrives at the port. A filter in the kernel leaves only packets that may not be for
this host: handshakes, data of sessions that this host relays, and packets that are not WireGuard's. WireGuard drops all
of these itself. Without CAP_NET_RAW nothing is received or sent."""

from __future__ import annotations

import ctypes
import re
import socket
import struct
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from ipaddress import ip_address

from smeg.documents.endpoints import Endpoint
from smeg.edges.underlay.addresses import source_address
from smeg.edges.wireguard.background_offload import BackgroundOffload
from smeg.edges.wireguard.relay_offload import RelayOffload
from smeg.model.interface import DIRECT_MARK, INITIATION_BYTES
from smeg.paths.evidence.path_probes import MAGIC
from smeg.relaying.port import OffloadResult
from smeg.relaying.table import (
    COOKIE,
    COOKIE_BYTES,
    DATA,
    INITIATION,
    LEAST_DATA_BYTES,
    RESPONSE,
    RESPONSE_BYTES,
    Flow,
)

_SIZES = {INITIATION: INITIATION_BYTES, RESPONSE: RESPONSE_BYTES, COOKIE: COOKIE_BYTES}
_NEXT_PACKET = re.compile(rb"\0\0\0(?:(?<=\x04...).{9}\0\0\0|(?<=[\x01-\x03]...)(?:.{144}|.{88}|.{60})\Z)", re.DOTALL)
"""Finds the second octet of the packet that follows a data packet: data with a counter below 2**40, or a handshake
packet at the end. The search is fast because it looks for zeros first."""
_HEADER = struct.Struct(">HHHH")
"""The UDP header: source port, destination port, length, checksum."""
_SO_ATTACH_FILTER = 26
_SOL_RAW = 255
_IPV6_CHECKSUM = 7
_MAX_SESSIONS = 1900
"""A filter has at most 4,096 instructions, and each session needs two."""
_BUFFER_BYTES = 1 << 20
_MAX_READ = 512
"""The most packets that are read at a time."""

# Instructions of a socket filter (linux/bpf_common.h). Each is its code, two jumps (if true, if false) and an operand.
_SKIP_IPV4_HEADER = (0xB1, 0, 0, 0)
_LOAD_16_BITS = 0x48
_LOAD_32_BITS = 0x40
_JUMP_IF_EQUAL = 0x15
_DROP = (0x06, 0, 0, 0)
_ACCEPT = (0x06, 0, 0, 0x40000)


class WireGuardPort:
    """`smeg/relaying/port.py` documents the methods."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._rules = RelayOffload(port)
        self._background = BackgroundOffload(self._rules)
        self._sockets: dict[int, socket.socket] = {}
        with suppress(OSError):
            for family in (socket.AF_INET, socket.AF_INET6):
                self._sockets[family] = self._open(family)
        self.opened = socket.AF_INET in self._sockets

    @property
    def descriptors(self) -> tuple[int, ...]:
        return tuple(each.fileno() for each in self._sockets.values())

    def _open(self, family: socket.AddressFamily) -> socket.socket:
        raw = socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_UDP)
        try:
            if family == socket.AF_INET6:
                raw.setsockopt(_SOL_RAW, _IPV6_CHECKSUM, 6)
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
            # The same firewall mark as on WireGuard's own packets keeps them out of tunnels.
            with suppress(PermissionError):
                raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, DIRECT_MARK)
            _attach(raw, self._port, ())
        except OSError:
            raw.close()
            raise
        return raw

    def receive_sessions(self, sessions: Collection[int]) -> None:
        """If there are too many sessions for the filter, all data packets are received."""
        words = [int.from_bytes(number.to_bytes(4, "little")) for number in sessions]
        for each in self._sockets.values():
            try:
                _attach(each, self._port, words if len(words) <= _MAX_SESSIONS else None)
            except OSError:
                # The old filter and the new one need more memory than `net.core.optmem_max` allows.
                _attach(each, self._port, None)

    def offload(self, flows: Collection[Flow]) -> None:
        self._background.set(flows)

    @property
    def last_offload(self) -> OffloadResult:
        return self._background.result

    def offloaded_flows(self) -> Collection[Flow]:
        return self._rules.offloaded_flows() if self.opened else ()

    def forget(self) -> None:
        self._background.close()
        self._rules.close()

    def received(self) -> Iterator[tuple[Endpoint, bytes]]:
        for family, each in self._sockets.items():
            for _ in range(_MAX_READ):
                try:
                    packet, (host, *_) = each.recvfrom(65535)
                except OSError:
                    break
                start = (packet[0] & 15) * 4 if family == socket.AF_INET else 0
                if len(packet) >= start + _HEADER.size:
                    source = Endpoint(host.partition("%")[0], _HEADER.unpack_from(packet, start)[0])
                    for payload in split_joined(packet[start + _HEADER.size :]):
                        yield source, payload

    def send(self, payload: bytes, to: Endpoint) -> None:
        """Send a packet from WireGuard's port. It may get lost, as any packet."""
        family = socket.AF_INET6 if ":" in to.host else socket.AF_INET
        if family not in self._sockets:
            return
        head = _HEADER.pack(self._port, to.port, _HEADER.size + len(payload), 0)
        if family == socket.AF_INET:
            head = head[:6] + _checksum(to, head + payload)
        with suppress(OSError):
            self._sockets[family].sendto(head + payload, (to.host, 0))

    def close(self) -> None:
        self._background.close()
        for each in self._sockets.values():
            each.close()
        self._sockets.clear()


def _attach(raw: socket.socket, port: int, sessions: Sequence[int] | None) -> None:
    """Let the kernel drop everything but the packets that `WireGuardPort` wants. None stands for all sessions."""
    steps = [_SKIP_IPV4_HEADER] if raw.family == socket.AF_INET else []
    # The destination port.
    steps += [(_LOAD_16_BITS, 0, 0, 2), (_JUMP_IF_EQUAL, 1, 0, port), _DROP]
    # The kind of packet.
    steps += [(_LOAD_32_BITS, 0, 0, 8)]
    for kind in (INITIATION, RESPONSE, COOKIE, MAGIC):
        steps += [(_JUMP_IF_EQUAL, 0, 1, int.from_bytes(kind)), _ACCEPT]
    steps += [(_JUMP_IF_EQUAL, 1, 0, int.from_bytes(DATA)), _DROP]
    # The session of a data packet.
    steps += [(_LOAD_32_BITS, 0, 0, 12)]
    for word in sessions or ():
        steps += [(_JUMP_IF_EQUAL, 0, 1, word), _ACCEPT]
    steps += [_ACCEPT if sessions is None else _DROP]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    raw.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HL", len(steps), ctypes.addressof(code)))


def split_joined(payload: bytes) -> Iterator[bytes]:
    """The kernel may have joined packets of one sender. They have the same size, but the last one may be smaller."""
    size = _SIZES.get(payload[:4], 0)
    if payload[:4] == DATA:
        found = _NEXT_PACKET.search(payload, LEAST_DATA_BYTES + 1)
        size = found.start() - 1 if found is not None else 0
    if not 0 < size < len(payload):
        yield payload
        return
    for start in range(0, len(payload), size):
        yield payload[start : start + size]


def _checksum(to: Endpoint, datagram: bytes) -> bytes:
    """The checksum of a UDP datagram by IPv4 (RFC 768)."""
    addresses = _addresses(to, int(time.monotonic()))
    whole = addresses + struct.pack(">HH", socket.IPPROTO_UDP, len(datagram)) + datagram + b"\0" * (len(datagram) % 2)
    # The sum of 16-bit words in ones' complement is the remainder modulo 65,535.
    return (0xFFFF - int.from_bytes(whole) % 0xFFFF).to_bytes(2)


@lru_cache(maxsize=1024)
def _addresses(to: Endpoint, second: int) -> bytes:
    """The source and the destination of packets to an endpoint. They are looked up once a second."""
    found = source_address(to)
    return (found.packed if found is not None else bytes(4)) + ip_address(to.host).packed
