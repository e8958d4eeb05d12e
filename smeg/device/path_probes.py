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

from smeg.device.path_size import LEAST
from smeg.device.relaying import LEAST_DATA_BYTES
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy, Secret, possession, x25519_public
from smeg.errors import RemoteError

MAGIC = b"\xcasmg"
"""The first octets of each packet. WireGuard drops packets that begin with them."""
_ASK, _ANSWER = b"?", b"!"
_DRAWN, _SIGNATURE = 8, 16
"""random octets, and octets of the signature."""
_PADDING = bytes(LEAST + LEAST_DATA_BYTES - len(MAGIC) - len(_ASK) - _DRAWN - _SIGNATURE)
EVERY, SLOWER, LONGEST = 0.25, 8, 60.0
"""seconds between two attempts at first. Later they are a part of the time since the first attempt, and the longest
pause."""

MOST_SEEN, MOST_OPEN = 4, 8
"""endpoints of one member that are learned from its own attempts, and the latest attempts whose answers count."""


@dataclass(slots=True)
class _Target:
    places: tuple[Endpoint, ...]
    to: bytes
    """The key for packets to the member."""
    by: bytes
    """The key for packets from the member."""
    since: float
    at: float
    seen: tuple[Endpoint, ...] = ()
    """Endpoints from which the member's own attempts came. Some NATs use another port for each destination."""
    drawn: tuple[bytes, ...] = ()
    """The random octets of the latest attempts."""


class PathProbes:
    """The attempts of one interface. Members are named by their WireGuard keys. Times are monotonic seconds."""

    def __init__(self, own: Secret, entropy: Entropy) -> None:
        self._own = own
        self._public = x25519_public(own)
        self._entropy = entropy
        self._targets: dict[bytes, _Target] = {}
        self.answered: dict[bytes, Endpoint] = {}
        """The members that have answered, and the endpoint of each."""

    def seek(self, members: Mapping[bytes, tuple[Endpoint, ...]], now: float) -> None:
        """Try these endpoints, and forget all other members."""
        before, self._targets = self._targets, {}
        for member, places in members.items():
            known = before.get(member)
            if known is None or known.places != places:
                try:
                    to, by = (known.to, known.by) if known is not None else self._shared(member)
                except RemoteError:
                    # WireGuard makes no tunnel with such a key, either.
                    continue
                known = _Target(places, to, by, now, now)
            self._targets[member] = known
        self.answered = {member: place for member, place in self.answered.items() if member in self._targets}

    def due(self, now: float) -> list[tuple[bytes, Endpoint]]:
        """The packets to send now, and where."""
        found = []
        for member, target in self._targets.items():
            if member in self.answered or now < target.at:
                continue
            target.at = now + min(max(EVERY, (now - target.since) / SLOWER), LONGEST)
            target.drawn = (*target.drawn, self._entropy(_DRAWN))[-MOST_OPEN:]
            packet = self._sign(_ASK + target.drawn[-1] + _PADDING, target.to)
            found += [(packet, place) for place in dict.fromkeys((*target.places, *target.seen))]
        return found

    def hear(self, packet: bytes, source: Endpoint) -> bytes | None:
        """Take in a packet. Returns the answer to it, if it needs one."""
        said = packet[len(MAGIC) : -_SIGNATURE]
        for member, target in self._targets.items():
            if packet == self._sign(said, target.by):
                if said[:1] == _ASK:
                    if source not in target.seen:
                        target.seen, target.at = (*target.seen, source)[-MOST_SEEN:], target.since
                    return self._sign(_ANSWER + said[1:], target.to)
                if said[1 : 1 + _DRAWN] in target.drawn:
                    self.answered.setdefault(member, source)
        return None

    def next_look(self) -> float:
        waiting = (target.at for member, target in self._targets.items() if member not in self.answered)
        return min(waiting, default=inf)

    def _shared(self, member: bytes) -> tuple[bytes, bytes]:
        """The keys that only the two ends have: for packets to the member, and for packets from it. Raises
        `RemoteError`."""
        to, by = (possession(self._own, member, MAGIC + receiver) for receiver in (member, self._public))
        return to, by

    @staticmethod
    def _sign(said: bytes, key: bytes) -> bytes:
        return MAGIC + said + blake2s(said, key=key, digest_size=_SIGNATURE).digest()
