"""Provides the socket options and helpers that Python's `socket` module lacks."""

import ctypes
import select
import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from ipaddress import IPv4Address, IPv6Address, ip_address

from smeg.model.tunnels.interface import DIRECT_MARK

# Operations of classic BPF (linux/bpf_common.h).
LOAD_BYTE = 0x30
LOAD_TWO_BYTES = 0x28
LOAD_FOUR_BYTES = 0x20
LOAD_LENGTH = 0x80
JUMP_IF_EQUAL = 0x15
JUMP_IF_AT_LEAST = 0x35
RETURN_LENGTH = 0x06

Instruction = tuple[int, int, int, int]
"""The operation, the instructions to skip if a comparison is true and if it is false, and the operand."""
_SO_ATTACH_FILTER = 26
_SO_SNDBUFFORCE = 32
_SO_RCVBUFFORCE = 33
_ICMP6_FILTER = 1
_MAX_DRAINED = 64


def family_of(host: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def parse_address(host: str) -> IPv4Address | IPv6Address | None:
    """Parse a socket address, dropping its zone and unmapping IPv4-mapped addresses. None if it is invalid."""
    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return None
    return (address.ipv4_mapped if isinstance(address, IPv6Address) else None) or address


def underlay_socket(family: socket.AddressFamily, kind: int, protocol: int = 0) -> socket.socket:
    """A socket whose packets bypass all meshes, because they have the same firewall mark as WireGuard's own. Without
    the privilege to set a mark, it is an ordinary socket."""
    sock = socket.socket(family, kind, protocol)
    with suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, DIRECT_MARK)
    return sock


@contextmanager
def closed_on_error(sock: socket.socket) -> Iterator[None]:
    """Close `sock` if the block that sets it up raises `OSError`, and re-raise."""
    try:
        yield
    except OSError:
        sock.close()
        raise


def set_receive_buffer(receiver: socket.socket, size: int) -> None:
    """Set the buffer size in bytes. Without the capability NET_ADMIN, `net.core.rmem_max` is the limit."""
    try:
        receiver.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, size)
    except PermissionError:
        receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, size)


def set_send_buffer(sender: socket.socket, size: int) -> None:
    """Set the buffer size in bytes. Without the capability NET_ADMIN, `net.core.wmem_max` is the limit."""
    try:
        sender.setsockopt(socket.SOL_SOCKET, _SO_SNDBUFFORCE, size)
    except PermissionError:
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, size)


def attach_filter(receiver: socket.socket, program: Sequence[Instruction]) -> None:
    """Attach a classic BPF filter. The kernel truncates each packet to the length that it returns; 0 drops it."""
    code = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *instruction) for instruction in program))
    receiver.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("@HP", len(program), ctypes.addressof(code)))


def accept_only_icmp6_type(receiver: socket.socket, icmp_type: int) -> None:
    # A set bit blocks a type (linux/icmpv6.h).
    blocked = [0xFFFFFFFF] * 8
    blocked[icmp_type // 32] &= ~(1 << icmp_type % 32)
    receiver.setsockopt(socket.IPPROTO_ICMPV6, _ICMP6_FILTER, struct.pack("@8I", *blocked))


def is_readable(receiver: socket.socket, seconds: float) -> bool:
    """Wait up to `seconds` for data or an error. Unlike select(2), poll(2) takes any descriptor."""
    poll = select.poll()
    poll.register(receiver, select.POLLIN)
    return bool(poll.poll(max(0.0, seconds) * 1000))


def discard_waiting(receiver: socket.socket) -> bool:
    """Discard up to `_MAX_DRAINED` packets from a non-blocking socket. Returns whether there were any."""
    for count in range(_MAX_DRAINED):
        try:
            receiver.recv(1)
        except BlockingIOError:
            return count > 0
        except OSError:
            # The kernel's queue has overflowed (ENOBUFS), so there were packets.
            continue
    return True
