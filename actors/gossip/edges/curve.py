"""Implements both sides of CurveZMQ (ZeroMQ RFCs 25 and 26) on top of `zmtp.py`, without any I/O.

The client sends HELLO, the server WELCOME, the client INITIATE and the server READY. After that, each frame is a
MESSAGE. Each state accepts exactly one command, and each nonce must be the previous one plus one. Any other input
raises `ProtocolError`, after which the connection must be closed.

Where libzmq 4.3.5 differs from the RFCs, this follows libzmq, because the wire format is fixed: a MESSAGE is sent
without the command flag, and bit 1 of its encrypted flags marks a ZMTP command such as PING.
"""

import os
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from enum import Enum, auto

from nacl.bindings import crypto_box_beforenm, crypto_box_keypair, crypto_secretbox_easy, crypto_secretbox_open_easy
from nacl.exceptions import CryptoError

from actors.gossip.edges.frames import MAX_PAYLOAD_BYTES
from actors.gossip.edges.zmtp import (
    COMMAND,
    GREETING,
    METADATA,
    SIGNATURE,
    FrameReader,
    ProtocolError,
    encode_frame,
    is_valid_metadata,
)
from smeg.documents.keys import Secret, x25519_public

MAX_PARTS = 3
MAX_MESSAGE_BYTES = MAX_PAYLOAD_BYTES + 256
"""The limit for all parts of a message together."""
MAX_HANDSHAKE_FRAME = 1024
MORE, SEALED_COMMAND = 1, 2
"""The encrypted flags of a MESSAGE."""
_ENVELOPE_BYTES = 33
"""The name, the nonce, the authenticator and the flags of a MESSAGE."""
_MAX_PING_BYTES = 23
_HELLO = b"\x05HELLO\x01\x00"
_WELCOME = b"\x07WELCOME"
_INITIATE = b"\x08INITIATE"
_READY = b"\x05READY"
_MESSAGE = b"\x07MESSAGE"
_ERROR = b"\x05ERROR"
_PING = b"\x04PING"
_PONG = b"\x04PONG"
_HELLO_PADDING = bytes(72)
_HELLO_BYTES = 200
_WELCOME_BYTES = 168
_MIN_INITIATE_BYTES = 257
_COOKIE_BYTES = 96


class RejectedError(ProtocolError):
    """The server has answered with ERROR. That command is not authenticated, so it is no reason to stop dialling."""


class Stage(Enum):
    GREETING = auto()
    KEY_EXCHANGE = auto()
    """The server waits for HELLO, and the client for WELCOME."""
    AUTHENTICATION = auto()
    """The server waits for INITIATE, and the client for READY."""
    READY = auto()
    NOT_ADMITTED = auto()
    """The server does not admit the client now. Like libzmq, it says nothing, so the client times out and retries."""


class CurveSession(ABC):
    """One side of one connection. Pass all input to `feed`, and send all bytes that `take_output` and `seal` return, in
    the order of the calls."""

    _OWN_PREFIX: bytes
    _REMOTE_PREFIX: bytes
    """The prefixes of the nonces of messages."""

    def __init__(self) -> None:
        self.stage = Stage.GREETING
        self.frames_read = 0
        self._reader = FrameReader()
        self._output = b""
        self._key = b""
        """The shared key of the two short-term keys."""
        self._sent_nonce = self._received_nonce = 0
        self._parts: list[bytes] = []
        self._room = MAX_MESSAGE_BYTES
        """The bytes that the unfinished message may still have."""
        self._pong = b""
        """The answer to the newest PING. It gets its nonce when there is room to send it."""

    @property
    def is_ready(self) -> bool:
        return self.stage is Stage.READY

    @property
    def has_output(self) -> bool:
        return bool(self._output or self._pong)

    def take_output(self) -> bytes:
        """Remove and return the pending output: this side's part of the handshake, and the answer to a PING."""
        output = self._output + (self.seal_frame(SEALED_COMMAND, self._pong) if self._pong else b"")
        self._output = self._pong = b""
        return output

    def seal(self, parts: Sequence[bytes]) -> bytes:
        """Encrypt a message. The handshake must be complete."""
        frames = [self.seal_frame(MORE, part) for part in parts[:-1]]
        return b"".join((*frames, self.seal_frame(0, parts[-1])))

    def seal_frame(self, flags: int, data: bytes) -> bytes:
        assert self.stage is Stage.READY
        return encode_frame(0, _MESSAGE + self._box(self._OWN_PREFIX, bytes((flags,)) + data, self._key))

    def feed(self, data: bytes, messages: list[list[bytes]]) -> None:
        """Append the messages that are now complete to `messages`, even if a later frame raises `ProtocolError`."""
        self._reader.add(data)
        if self.stage is not Stage.READY and not self._advance_handshake():
            return
        while frame := self._reader.take_frame(max(self._room, _MAX_PING_BYTES) + _ENVELOPE_BYTES):
            self.frames_read += 1
            self._read_message_frame(frame[1], messages)

    def _advance_handshake(self) -> bool:
        """Returns whether it is complete."""
        if self.stage is Stage.GREETING:
            if not self._read_greeting():
                return False
            self.stage = Stage.KEY_EXCHANGE
        while self.stage is not Stage.READY:
            if (frame := self._reader.take_frame(MAX_HANDSHAKE_FRAME)) is None:
                return False
            is_command, body = frame
            if not is_command or self.stage is Stage.NOT_ADMITTED:
                raise ProtocolError("a frame that does not belong to the handshake")
            self.stage = self._read_command(body)
        return True

    def _read_greeting(self) -> bool:
        return self._reader.take_greeting()

    @abstractmethod
    def _read_command(self, body: bytes) -> Stage:
        """Handle a command of the handshake. Returns the next stage."""

    def _read_message_frame(self, body: bytes, messages: list[list[bytes]]) -> None:
        plain = self._open(self._REMOTE_PREFIX, _after(_MESSAGE, body), self._key)
        if not plain or plain[0] > SEALED_COMMAND:
            raise ProtocolError("a frame with invalid flags", is_authenticated=True)
        flags = plain[0]
        data = plain[1:]
        if flags == SEALED_COMMAND:
            if data.startswith(_PING):  # ZMTP 3.1 lets a peer hang up if its pings get no answer.
                self._pong = _PONG + data[len(_PING) + 2 : _MAX_PING_BYTES]
            return
        self._parts.append(data)
        self._room -= len(data)
        if self._room < 0 or (flags == MORE and len(self._parts) == MAX_PARTS):
            raise ProtocolError("a message that is too long", is_authenticated=True)
        if flags != MORE:
            messages.append(self._parts)
            self._parts = []
            self._room = MAX_MESSAGE_BYTES

    def _send_command(self, *fields: bytes) -> None:
        self._output += encode_frame(COMMAND, b"".join(fields))

    def _box(self, prefix: bytes, plain: bytes, key: bytes) -> bytes:
        """The next nonce, followed by a box."""
        self._sent_nonce += 1
        nonce = self._sent_nonce.to_bytes(8)
        return nonce + crypto_secretbox_easy(plain, prefix + nonce, key)

    def _open(self, prefix: bytes, data: bytes, key: bytes) -> bytes:
        """The inverse of `_box`."""
        self._received_nonce += 1
        nonce = self._received_nonce.to_bytes(8)
        if not data.startswith(nonce):
            raise ProtocolError("a nonce out of sequence")
        return _decrypt(data[8:], prefix + nonce, key)


class CurveClient(CurveSession):
    """Its first output is the greeting and HELLO. Raises `ProtocolError` if `server` is not a usable public key."""

    _OWN_PREFIX = b"CurveZMQMESSAGEC"
    _REMOTE_PREFIX = b"CurveZMQMESSAGES"

    def __init__(self, own: Secret, server: bytes) -> None:
        super().__init__()
        self._own = own
        self._server = server
        self._short_public, self._short_secret = crypto_box_keypair()
        self._hello_key = _shared_key(server, self._short_secret)
        self._output = GREETING
        proof = self._box(b"CurveZMQHELLO---", bytes(64), self._hello_key)
        self._send_command(_HELLO, _HELLO_PADDING, self._short_public, proof)

    def _read_command(self, body: bytes) -> Stage:
        if body.startswith(_ERROR):
            raise RejectedError("an ERROR command")
        return self._read_welcome(body) if self.stage is Stage.KEY_EXCHANGE else self._read_ready(body)

    def _read_welcome(self, body: bytes) -> Stage:
        if len(body) != _WELCOME_BYTES:
            raise ProtocolError("an unexpected command")
        plain = _open_salted(b"WELCOME-", _after(_WELCOME, body), self._hello_key)
        short_server = plain[:32]
        cookie = plain[32:]
        self._key = _shared_key(short_server, self._short_secret, is_authenticated=True)
        self._short_secret = self._hello_key = b""
        vouch_key = _shared_key(short_server, self._own.reveal(), is_authenticated=True)
        vouch = _box_salted(b"VOUCH---", self._short_public + self._server, vouch_key)
        box = self._box(b"CurveZMQINITIATE", x25519_public(self._own) + vouch + METADATA, self._key)
        self._send_command(_INITIATE, cookie, box)
        return Stage.AUTHENTICATION

    def _read_ready(self, body: bytes) -> Stage:
        _check_metadata(self._open(b"CurveZMQREADY---", _after(_READY, body), self._key))
        return Stage.READY


class CurveServer(CurveSession):
    """`public` belongs to `own`. `admits` is asked once, with the client's key, after the client has proven it.

    Its first output is only the greeting's signature. The rest follows the client's, so that a key query can be told
    apart (`key_queries.py`).
    """

    _OWN_PREFIX = b"CurveZMQMESSAGES"
    _REMOTE_PREFIX = b"CurveZMQMESSAGEC"

    def __init__(self, own: Secret, public: bytes, admits: Callable[[bytes], bool]) -> None:
        super().__init__()
        self._own = own
        self._public = public
        self._admits = admits
        self._output = SIGNATURE
        self._rest_of_greeting = GREETING[len(SIGNATURE) :]
        self._short_client = self._short_secret = self._cookie = b""
        self.client = b""
        """The client's long-term key, once it is proven."""

    def _read_greeting(self) -> bool:
        if len(self._reader) >= len(SIGNATURE):
            self._output = self._output + self._rest_of_greeting
            self._rest_of_greeting = b""
        return super()._read_greeting()

    def _read_command(self, body: bytes) -> Stage:
        return self._read_hello(body) if self.stage is Stage.KEY_EXCHANGE else self._read_initiate(body)

    def _read_hello(self, body: bytes) -> Stage:
        if len(body) != _HELLO_BYTES:
            raise ProtocolError("an unexpected command")
        fields = _after(_HELLO + _HELLO_PADDING, body)
        self._short_client = fields[:32]
        hello_key = _shared_key(self._short_client, self._own.reveal())
        self._open(b"CurveZMQHELLO---", fields[32:], hello_key)
        short_public, self._short_secret = crypto_box_keypair()
        self._cookie = os.urandom(_COOKIE_BYTES)  # The state stays here, so the cookie need not contain it.
        self._send_command(_WELCOME, _box_salted(b"WELCOME-", short_public + self._cookie, hello_key))
        return Stage.AUTHENTICATION

    def _read_initiate(self, body: bytes) -> Stage:
        if len(body) < _MIN_INITIATE_BYTES:
            raise ProtocolError("an unexpected command")
        box = _after(_INITIATE + self._cookie, body)
        self._key = _shared_key(self._short_client, self._short_secret)
        plain = self._open(b"CurveZMQINITIATE", box, self._key)
        client = plain[:32]
        vouch = plain[32:128]
        metadata = plain[128:]
        vouched = _open_salted(b"VOUCH---", vouch, _shared_key(client, self._short_secret))
        if vouched != self._short_client + self._public:
            raise ProtocolError("a vouch for another connection")
        self.client = client
        self._short_client = self._short_secret = self._cookie = b""
        _check_metadata(metadata)
        if not self._admits(client):
            return Stage.NOT_ADMITTED
        self._send_command(_READY, self._box(b"CurveZMQREADY---", METADATA, self._key))
        return Stage.READY


def _after(start: bytes, body: bytes) -> bytes:
    if not body.startswith(start):
        raise ProtocolError("an unexpected command")
    return body[len(start) :]


def _check_metadata(metadata: bytes) -> None:
    if not is_valid_metadata(metadata):
        raise ProtocolError("invalid metadata", is_authenticated=True)


def _shared_key(public: bytes, secret: bytes, *, is_authenticated: bool = False) -> bytes:
    """With this key, NaCl's secretbox equals its box."""
    try:
        return crypto_box_beforenm(public, secret)
    except CryptoError as error:
        raise ProtocolError("an invalid key", is_authenticated=is_authenticated) from error


def _box_salted(prefix: bytes, plain: bytes, key: bytes) -> bytes:
    """A random nonce of 16 bytes, followed by a box."""
    nonce = os.urandom(16)
    return nonce + crypto_secretbox_easy(plain, prefix + nonce, key)


def _open_salted(prefix: bytes, data: bytes, key: bytes) -> bytes:
    return _decrypt(data[16:], prefix + data[:16], key)


def _decrypt(box: bytes, nonce: bytes, key: bytes) -> bytes:
    try:
        return crypto_secretbox_open_easy(box, nonce, key)
    except CryptoError as error:
        raise ProtocolError("a box that does not open") from error
