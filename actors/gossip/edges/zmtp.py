"""Encodes and decodes ZeroMQ's wire format, ZMTP 3 (ZeroMQ RFCs 23 and 37): the greeting, frames and metadata.

It does no I/O. `curve.py` adds the handshake and the encryption.
"""

_MECHANISM = b"CURVE".ljust(20, b"\0")
SIGNATURE = b"\xff" + bytes(7) + b"\x01\x7f"
GREETING = SIGNATURE + b"\x03\x01" + _MECHANISM + bytes(32)
"""Version 3.1. Like libzmq, neither side sets or reads the field as-server."""
COMMAND = 4
"""The flag of a frame that is a command."""
_LONG = 2
_MAX_SHORT_SIZE = 255

METADATA = b"\x0bSocket-Type\0\0\0\x06ROUTER" + b"\x08Identity\0\0\0\0"
"""The properties that both sides send in the handshake: the socket type, and an empty routing id."""
_TYPES_THAT_FIT_A_ROUTER = (b"ROUTER", b"DEALER", b"REQ")


class ProtocolError(Exception):
    """The other side has broken the protocol, and the connection must be closed.

    `is_authenticated` is true if the fault was inside a box that only the holder of the other side's key can have made.
    Anybody on the path can cause the other faults.
    """

    def __init__(self, fault: str, *, is_authenticated: bool = False) -> None:
        super().__init__(fault)
        self.is_authenticated = is_authenticated


def encode_frame(flags: int, body: bytes) -> bytes:
    if len(body) <= _MAX_SHORT_SIZE:
        return bytes((flags, len(body))) + body
    return bytes((flags | _LONG,)) + len(body).to_bytes(8) + body


class FrameReader:
    """Splits the bytes of one connection into the greeting and frames. Its methods raise `ProtocolError`."""

    __slots__ = ("_unread",)

    def __init__(self) -> None:
        self._unread = bytearray()

    def __len__(self) -> int:
        return len(self._unread)

    def add(self, data: bytes) -> None:
        self._unread += data

    def take_greeting(self) -> bool:
        """Check as much of the greeting as has arrived. Returns whether it was complete, and has been removed."""
        start = bytes(self._unread[: len(GREETING)])
        if start[:1] not in (b"", b"\xff") or any(not byte & 1 for byte in start[9:10]):
            raise ProtocolError("another protocol")
        if any(major < 3 for major in start[10:11]) or not _MECHANISM.startswith(start[12:32]):
            raise ProtocolError("another version or mechanism")
        if len(start) < len(GREETING):
            return False
        del self._unread[: len(GREETING)]
        return True

    def take_frame(self, max_size: int) -> tuple[bool, bytes] | None:
        """Remove the next frame, and return whether it is a command, and its body. None if it is not complete yet.
        A frame that is too long is refused by its header, so it is never buffered."""
        unread = self._unread
        if not unread:
            return None
        flags = unread[0]
        if flags & ~(COMMAND | _LONG):  # With CURVE, the flag for further frames is inside the encryption.
            raise ProtocolError("a frame with reserved flags")
        start = 9 if flags & _LONG else 2
        if len(unread) < start:
            return None
        size = int.from_bytes(unread[1:start])
        if size > max_size:
            raise ProtocolError("a frame that is too long")
        end = start + size
        if len(unread) < end:
            return None
        body = bytes(unread[start:end])
        del unread[:end]
        return bool(flags & COMMAND), body


def is_valid_metadata(data: bytes) -> bool:
    """Whether this is a list of properties with a socket type that a ROUTER talks to. A routing id is ignored."""
    socket_type = b""
    while data:
        value_start = 1 + data[0] + 4
        value_end = value_start + int.from_bytes(data[value_start - 4 : value_start])
        if not data[0] or len(data) < value_end:
            return False
        if data[1 : value_start - 4].lower() == b"socket-type":
            socket_type = data[value_start:value_end]
        data = data[value_end:]
    return socket_type in _TYPES_THAT_FIT_A_ROUTER
