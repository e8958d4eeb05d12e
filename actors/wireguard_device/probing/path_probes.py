"""Punches holes in NATs and tests a direct path while its tunnel still uses a relay, like ICE's connectivity checks.

The probes leave from WireGuard's port, so they open the same NAT mappings and firewalls as the tunnel would. They are
not WireGuard packets, so they make no tunnel roam. Only a reply proves a path, because it may work in one direction
only. Each packet has a MAC whose key only the two ends have. Each direction has its own key, which defeats reflection.

A probe also carries its sender's public key, masked with the receiver's. So a node replies even to a member that it
does not probe itself, for example because it has rebooted and forgotten their relayed path.

Probes are padded to the size of a WireGuard packet that carries 1,280 bytes, so a path with a smaller MTU is not used.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from hashlib import blake2s
from hmac import compare_digest
from math import inf

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import KEY_BYTES, Entropy, Secret, possession_proof, x25519_public
from smeg.errors import RemoteError
from smeg.model.tunnels.interface import MIN_MTU
from smeg.wire.own_pings import MAGIC
from smeg.wire.wireguard import MIN_DATA_BYTES

_REQUEST = b"?"
_REPLY = b"!"
_NONCE_BYTES = 8
_MAC_BYTES = 16
_NONCE_AT = len(_REQUEST)
_SENDER_AT = _NONCE_AT + _NONCE_BYTES
_PADDING = bytes(MIN_MTU + MIN_DATA_BYTES - len(MAGIC) - _SENDER_AT - KEY_BYTES - _MAC_BYTES)
FIRST_INTERVAL = 0.25
"""The initial interval between probes, in seconds."""
INTERVAL_FRACTION = 1 / 8
"""Later the interval is this fraction of the time since the first probe."""
LONGEST_INTERVAL = 60.0
STALE_MAPPING_AFTER = 30.0
MAPPING_EXPIRY_PAUSE = 200.0
"""Seconds of one long pause, after `STALE_MAPPING_AFTER` seconds without a reply. A router with a new address may keep
translating WireGuard's port to its old address until the mapping is idle for 180 s (conntrack's timeout)."""
MAX_OBSERVED = 4
"""The most endpoints of one member that are learned from its own probes (peer-reflexive candidates)."""
MAX_NONCES = 8
"""A reply counts only if it answers one of this many most recent probes."""


class _ProbedMember(Struct):
    endpoints: tuple[Endpoint, ...]
    send_key: bytes
    receive_key: bytes
    since: float
    next_at: float
    sent_at: float = -inf
    observed: tuple[Endpoint, ...] = ()
    """Endpoints from which the member's own probes came. Some NATs use another port for each destination."""
    nonces: tuple[bytes, ...] = ()
    long_pause_at: float | None = None

    def schedule_next_probe(self, now: float) -> None:
        interval = max(FIRST_INTERVAL, (now - self.since) * INTERVAL_FRACTION)
        self.next_at = now + min(interval, LONGEST_INTERVAL)
        if self.long_pause_at is not None and now >= self.long_pause_at:
            self.next_at = now + MAPPING_EXPIRY_PAUSE
            self.long_pause_at = None

    def note_request_from(self, source: Endpoint) -> None:
        """Probe soon, because the member may have begun to probe long after this node, whose probes are rare by now."""
        if source not in self.observed:
            self.observed = (*self.observed, source)[-MAX_OBSERVED:]
            self.next_at = self.since  # That is in the past, so the new endpoint is probed at once.
        self.next_at = min(self.next_at, self.sent_at + FIRST_INTERVAL)


class PathProbes:
    """The probes of one interface. Members are identified by their WireGuard keys. Times are monotonic seconds."""

    def __init__(self, own: Secret, entropy: Entropy, may_use: Callable[[bytes, Endpoint], bool]) -> None:
        """`may_use` says whether a key is that of a member, whose tunnel may have this endpoint."""
        self._may_use = may_use
        self._own = own
        self._public = x25519_public(own)
        self._entropy = entropy
        self._members: dict[bytes, _ProbedMember] = {}
        self.answered: dict[bytes, Endpoint] = {}
        """The members that have answered, and the endpoint of each."""
        self.take_timed_reply: Callable[[bytes], bool] = lambda packet: False
        """Gets each packet first, and returns whether it answers a `small_probe`."""

    def small_probe(self, member: bytes) -> tuple[bytes, bytes]:
        """A probe without padding, which only measures the RTT, and the reply to it. Raises `RemoteError`."""
        nonce = self._entropy(_NONCE_BYTES)
        send_key, receive_key = self._mac_keys(member)
        content = nonce + _masked(self._public, member, nonce)
        return _seal(_REQUEST + content, send_key), _seal(_REPLY + content, receive_key)

    def set_members(self, members: Mapping[bytes, tuple[Endpoint, ...]], now: float) -> None:
        """Probe these endpoints, and forget all other members."""
        before = self._members
        self._members = {}
        for member, endpoints in members.items():
            if member in before and before[member].endpoints == endpoints:
                self._members[member] = before[member]
                continue
            # A key that gives no shared secret is skipped. WireGuard makes no tunnel with it, either.
            with suppress(RemoteError):
                self._members[member] = _ProbedMember(endpoints, *self._mac_keys(member), since=now, next_at=now)
        self.answered = {member: endpoint for member, endpoint in self.answered.items() if member in self._members}

    def suspect_stale_mapping(self, member: bytes, now: float) -> None:
        """If the probes to this member get no answer, let the NAT forget their mapping."""
        if member in self._members:
            self._members[member].long_pause_at = now + STALE_MAPPING_AFTER

    def take_due(self, now: float) -> list[tuple[bytes, Endpoint]]:
        probes = []
        for member, target in self._members.items():
            if member in self.answered or now < target.next_at:
                continue
            target.schedule_next_probe(now)
            target.sent_at = now

            nonce = self._entropy(_NONCE_BYTES)
            target.nonces = (*target.nonces, nonce)[-MAX_NONCES:]
            content = _REQUEST + nonce + _masked(self._public, member, nonce) + _PADDING
            packet = _seal(content, target.send_key)
            endpoints = dict.fromkeys((*target.endpoints, *target.observed))
            probes += [(packet, endpoint) for endpoint in endpoints]
        return probes

    def receive(self, packet: bytes, source: Endpoint) -> bytes | None:
        """Handle a packet. Returns the answer to it, if it needs one."""
        if self.take_timed_reply(packet):
            return None
        content = packet[len(MAGIC) : -_MAC_BYTES]
        member = self._probed_sender(packet, content, source)
        if member is None:
            return self._answer_other_member(packet, content, source)

        target = self._members[member]
        if content.startswith(_REQUEST):
            target.note_request_from(source)
            return _seal(_REPLY + content[_NONCE_AT:], target.send_key)
        nonce = content[_NONCE_AT:_SENDER_AT]
        if nonce in target.nonces:
            self.answered.setdefault(member, source)
        return None

    def _probed_sender(self, packet: bytes, content: bytes, source: Endpoint) -> bytes | None:
        """The probed member whose MAC the packet has, if its tunnel may have this endpoint."""
        for member, target in self._members.items():
            is_authentic = compare_digest(packet, _seal(content, target.receive_key))
            if is_authentic and self._may_use(member, source):
                return member
        return None

    def _answer_other_member(self, packet: bytes, content: bytes, source: Endpoint) -> bytes | None:
        if not content.startswith(_REQUEST) or len(content) < _SENDER_AT + KEY_BYTES:
            return None
        nonce = content[_NONCE_AT:_SENDER_AT]
        masked_sender = content[_SENDER_AT:][:KEY_BYTES]
        member = _masked(masked_sender, self._public, nonce)
        if not self._may_use(member, source):
            return None

        with suppress(RemoteError):
            send_key, receive_key = self._mac_keys(member)
            if compare_digest(packet, _seal(content, receive_key)):
                return _seal(_REPLY + content[_NONCE_AT:], send_key)
        return None

    def _mac_keys(self, member: bytes) -> tuple[bytes, bytes]:
        """The MAC keys for sending and for receiving, derived from the X25519 shared secret. Raises `RemoteError`."""
        send_key = possession_proof(self._own, member, MAGIC + member)
        receive_key = possession_proof(self._own, member, MAGIC + self._public)
        return send_key, receive_key

    def next_at(self) -> float:
        waiting = (target.next_at for member, target in self._members.items() if member not in self.answered)
        return min(waiting, default=inf)


def _seal(content: bytes, key: bytes) -> bytes:
    return MAGIC + content + blake2s(content, key=key, digest_size=_MAC_BYTES).digest()


def _masked(sender: bytes, receiver: bytes, nonce: bytes) -> bytes:
    """Hides the sender's public key. A second call reveals the key again."""
    mask = blake2s(MAGIC + nonce, key=receiver).digest()
    return bytes(one ^ other for one, other in zip(sender, mask, strict=True))
