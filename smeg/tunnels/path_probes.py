"""Finds out whether a direct path to a member works, while its tunnel still uses a relay.

The packets come from WireGuard's port, so they open the same NATs and firewalls as the tunnel would. They are not
WireGuard's, so they change no tunnel. Only an answer proves a path: one that works in one direction only would make the
other end send where nobody listens. Strangers get no answer, because each packet is signed with a key that only the two
ends have. There is one key for each direction, so a packet that is sent back proves nothing.

Each packet is as large as one of WireGuard's that carries 1,280 bytes, because every interface has at least this MTU.
So a path on which only small packets arrive is not used.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import blake2s
from math import inf

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy, Secret, possession, x25519_public
from smeg.errors import RemoteError
from smeg.tunnels.path_size import MIN_MTU
from smeg.tunnels.relaying import LEAST_DATA_BYTES

MAGIC = b"\xcasmg"
"""The first octets of each packet. WireGuard drops packets that begin with them."""
_ASK, _ANSWER = b"?", b"!"
_NONCE_BYTES, _SIGNATURE_BYTES = 8, 16
"""random octets, and octets of the signature."""
_PADDING = bytes(MIN_MTU + LEAST_DATA_BYTES - len(MAGIC) - len(_ASK) - _NONCE_BYTES - _SIGNATURE_BYTES)
EVERY, SLOWER, LONGEST = 0.25, 8, 60.0
"""Seconds between two attempts at first. Later they are a part of the time since the first attempt, and the longest
pause."""

MAX_OBSERVED, MAX_NONCES = 4, 8
"""endpoints of one member that are learned from its own attempts, and the latest attempts whose answers count."""


@dataclass(slots=True)
class _ProbedMember:
    endpoints: tuple[Endpoint, ...]
    send_key: bytes
    """The key for packets to the member."""
    receive_key: bytes
    """The key for packets from the member."""
    since: float
    at: float
    observed: tuple[Endpoint, ...] = ()
    """Endpoints from which the member's own attempts came. Some NATs use another port for each destination."""
    nonces: tuple[bytes, ...] = ()
    """The random octets of the latest attempts."""


class PathProbes:
    """The attempts of one interface. Members are named by their WireGuard keys. Times are monotonic seconds."""

    def __init__(self, own: Secret, entropy: Entropy) -> None:
        self._own = own
        self._public = x25519_public(own)
        self._entropy = entropy
        self._members: dict[bytes, _ProbedMember] = {}
        self.answered: dict[bytes, Endpoint] = {}
        """The members that have answered, and the endpoint of each."""

    def set_members(self, members: Mapping[bytes, tuple[Endpoint, ...]], now: float) -> None:
        """Try these endpoints, and forget all other members."""
        before, self._members = self._members, {}
        for member, endpoints in members.items():
            known = before.get(member)
            if known is None or known.endpoints != endpoints:
                try:
                    to, by = (known.send_key, known.receive_key) if known is not None else self._shared(member)
                except RemoteError:
                    # WireGuard makes no tunnel with such a key, either.
                    continue
                known = _ProbedMember(endpoints, to, by, now, now)
            self._members[member] = known
        self.answered = {member: endpoint for member, endpoint in self.answered.items() if member in self._members}

    def due(self, now: float) -> list[tuple[bytes, Endpoint]]:
        """The packets to send now, and where."""
        found = []
        for member, target in self._members.items():
            if member in self.answered or now < target.at:
                continue
            target.at = now + min(max(EVERY, (now - target.since) / SLOWER), LONGEST)
            target.nonces = (*target.nonces, self._entropy(_NONCE_BYTES))[-MAX_NONCES:]
            packet = self._sign(_ASK + target.nonces[-1] + _PADDING, target.send_key)
            found += [(packet, endpoint) for endpoint in dict.fromkeys((*target.endpoints, *target.observed))]
        return found

    def receive(self, packet: bytes, source: Endpoint) -> bytes | None:
        """Take in a packet. Returns the answer to it, if it needs one."""
        content = packet[len(MAGIC) : -_SIGNATURE_BYTES]
        for member, target in self._members.items():
            if packet == self._sign(content, target.receive_key):
                if content[:1] == _ASK:
                    if source not in target.observed:
                        target.observed, target.at = (*target.observed, source)[-MAX_OBSERVED:], target.since
                    return self._sign(_ANSWER + content[1:], target.send_key)
                if content[1 : 1 + _NONCE_BYTES] in target.nonces:
                    self.answered.setdefault(member, source)
        return None

    def next_poll(self) -> float:
        waiting = (target.at for member, target in self._members.items() if member not in self.answered)
        return min(waiting, default=inf)

    def _shared(self, member: bytes) -> tuple[bytes, bytes]:
        """The keys that only the two ends have: for packets to the member, and for packets from it. Raises
        `RemoteError`."""
        to, by = (possession(self._own, member, MAGIC + receiver) for receiver in (member, self._public))
        return to, by

    @staticmethod
    def _sign(content: bytes, key: bytes) -> bytes:
        return MAGIC + content + blake2s(content, key=key, digest_size=_SIGNATURE_BYTES).digest()
