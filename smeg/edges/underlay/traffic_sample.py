"""Samples packet headers on an interface with an AF_PACKET socket, to learn which addresses are in active use."""

import socket
from ipaddress import IPv6Address

from smeg.edges.system.sockets import (
    JUMP_IF_AT_LEAST,
    JUMP_IF_EQUAL,
    LOAD_BYTE,
    LOAD_FOUR_BYTES,
    LOAD_LENGTH,
    LOAD_TWO_BYTES,
    RETURN_LENGTH,
    attach_filter,
    closed_on_error,
)
from smeg.wire.own_pings import ECHO_ID, ROUTINE_TEST_PREFIX

_IPV6_HEADER = 40
"""Bytes of an IPv6 header. The source address is at offset 8, the destination address at 24."""
_IPV4_HEADER = 20
"""Bytes of an IPv4 header. The source address is at offset 12, the destination address at 16."""
_MAPPED_PREFIX = IPv6Address("::ffff:0:0").packed[:12]
_ETH_P_ALL = 0x0003
_ECHO_DATA_OFFSET = _IPV6_HEADER + 8
# A jump is (opcode, instructions to skip if true, instructions to skip if false, operand).
_FILTER = (
    (LOAD_BYTE, 0, 0, 6),  # IPv6's next header.
    (JUMP_IF_EQUAL, 0, 8, socket.IPPROTO_ICMPV6),  # If false, keep.
    (LOAD_TWO_BYTES, 0, 0, _IPV6_HEADER + 4),  # The echo identifier.
    (JUMP_IF_EQUAL, 7, 0, ECHO_ID),  # If true, drop.
    (LOAD_LENGTH, 0, 0, 0),  # A load beyond the end of a packet would drop the packet.
    (JUMP_IF_AT_LEAST, 0, 4, _ECHO_DATA_OFFSET + len(ROUTINE_TEST_PREFIX)),  # If false, keep.
    (LOAD_FOUR_BYTES, 0, 0, _ECHO_DATA_OFFSET),
    (JUMP_IF_EQUAL, 0, 2, int.from_bytes(ROUTINE_TEST_PREFIX[:4], "big")),  # If false, keep.
    (LOAD_FOUR_BYTES, 0, 0, _ECHO_DATA_OFFSET + 4),
    (JUMP_IF_EQUAL, 1, 0, int.from_bytes(ROUTINE_TEST_PREFIX[4:], "big")),  # If true, drop.
    (RETURN_LENGTH, 0, 0, _IPV6_HEADER),  # Keep.
    (RETURN_LENGTH, 0, 0, 0),  # Drop.
)
"""A classic BPF filter that keeps each packet's IP header, but drops the daemons' own test pings and replies. These
have the identifier `ECHO_ID`, or data that starts with the 8 bytes of `ROUTINE_TEST_PREFIX`."""
_BUFFER_BYTES = 32 * 1024
"""The receive buffer in bytes. Packets that do not fit are dropped, which makes the capture a sample."""
_MAX_PACKETS = 256


class TrafficSample:
    """Captures from the first call of `take_addresses` on. Without CAP_NET_RAW it captures nothing."""

    def __init__(self, interface: str) -> None:
        self._interface = interface
        self._socket: socket.socket | None = None

    @property
    def descriptor(self) -> int | None:
        """The file descriptor that becomes readable when a packet has passed."""
        return self._socket.fileno() if self._socket is not None else None

    def take_addresses(self) -> frozenset[IPv6Address]:
        """The source and destination addresses captured since the last call. IPv4 addresses are IPv4-mapped."""
        found: set[IPv6Address] = set()
        try:
            capture = self._socket = self._socket or self._open()
            for _ in range(_MAX_PACKETS):
                header = capture.recv(_IPV6_HEADER)
                if len(header) == _IPV6_HEADER and header[0] >> 4 == 6:
                    found |= {IPv6Address(header[8:24]), IPv6Address(header[24:40])}
                elif len(header) >= _IPV4_HEADER and header[0] >> 4 == 4:
                    found |= {IPv6Address(_MAPPED_PREFIX + each) for each in (header[12:16], header[16:20])}
        except BlockingIOError:
            pass
        except OSError:
            # The interface is gone, or CAP_NET_RAW is missing. The next call tries a new socket.
            self.close()
        return frozenset(found)

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None

    def _open(self) -> socket.socket:
        sock = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, 0)
        with closed_on_error(sock):
            attach_filter(sock, _FILTER)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
            sock.bind((self._interface, _ETH_P_ALL))
        return sock
