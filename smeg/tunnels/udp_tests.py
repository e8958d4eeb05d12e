"""Tests with which members UDP works, and notices when it works with none.

A member is sent the first packet of a handshake that is never completed, so it changes no session. An answer shows that
packets get through both ways. These members are asked:

- some other peers when a tunnel falls silent. If none answers, the fault is near this host.
- members with several endpoints, if this node has just started and nobody answers. They are asked at all endpoints.
- now and then, members whose packets take the gossip connection, because UDP may work again.

WireGuard at the other end takes the source of the test packet for this node's endpoint, until a packet comes by the
right path. So WireGuard has to send something soon after each test packet (`reminders`). A single packet might overtake
the test packet, or be lost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from math import inf

from smeg.backoff import Backoff
from smeg.device.desired_state import View
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy, NodeKey, Secret
from smeg.model.device import PeerStats, WgPeer
from smeg.model.slack import Slack
from smeg.tunnels.initiation import ENTROPY, answered, initiation

MEMBERS_ASKED = 3
"""other members that are asked at a time."""
ANSWER_TIMEOUT = 0.8
"""Seconds after which no answer is expected any more on a fast line."""
NEW_FOR = 3.0
"""Seconds for which an interface is new. The nodes that were there before wait longer for answers, because the new one
may not be ready yet."""
ASK_ALL_ENDPOINTS_AFTER = 0.4
"""Seconds from the first handshake on a new interface until members are asked at all their endpoints."""
FIRST_RETRY, RETRY_INTERVAL, LONGEST_RETRY_INTERVAL = 1.0, 8.0, 600.0
"""Seconds until a member whose packets take the gossip connection is asked first, seconds between two test packets, and
the upper limit of this time. It doubles each time that a member answered, but its tunnel did not work by UDP
afterwards."""
STABLE_AFTER = 60.0
"""Seconds for which a tunnel has to work by UDP after an answer until it counts as healthy."""
REMINDERS = 0.05, 0.2, 1.0
"""Seconds after a test packet."""


@dataclass(slots=True)
class _UdpRetry:
    """The attempts to use UDP again with one member."""

    at: float
    """When the member is asked next."""
    every: float = RETRY_INTERVAL
    answered_at: float | None = None
    failures: Backoff = field(default_factory=lambda: Backoff(None, 2 * RETRY_INTERVAL, LONGEST_RETRY_INTERVAL, inf))


class UdpTests:
    """The tests of one interface. `wall` gives seconds since 1970. Other times are monotonic seconds."""

    def __init__(self, own: Secret, entropy: Entropy, wall: Callable[[], int], slack: Slack[bytes]) -> None:
        self._own = own
        self._entropy = entropy
        self._wall = wall
        self._slack = slack
        self.udp_blocked = False
        """Whether no member answers by UDP."""
        self._new_until = -inf
        self._awaited_since = inf
        """Since when any answer has been awaited."""
        self._ask_at_all_at = inf
        self._silent: AbstractSet[bytes] = frozenset()
        """The silent tunnels because of which others were asked, by WireGuard key."""
        self._by_tcp: frozenset[NodeKey] = frozenset()
        """The members whose packets take the gossip connection."""
        self._retries: dict[NodeKey, _UdpRetry] = {}
        self._nonces: dict[NodeKey, bytes] = {}
        """The random bytes of the last test packet to each member."""
        self._reminders: dict[NodeKey, list[float]] = {}
        """When WireGuard has to send something to each member that was asked."""

    # Whether UDP works at all.

    def opened(self, now: float) -> None:
        """The interface exists."""
        self._new_until = now + NEW_FOR

    def is_new(self, now: float) -> bool:
        """Whether the interface was just made, and no member has answered yet."""
        return now < self._new_until

    def handshake_started(self, now: float) -> None:
        """A member was made to shake hands."""
        if self.is_new(now) and self._awaited_since == inf:
            self._awaited_since, self._ask_at_all_at = now, now + ASK_ALL_ENDPOINTS_AFTER

    def handshake_completed(self, at: float) -> None:
        """The latest handshake by UDP was at this time."""
        if self._new_until > -inf or at > self._awaited_since:
            self._answered()

    def _answered(self) -> None:
        self.udp_blocked, self._new_until, self._awaited_since, self._ask_at_all_at = False, -inf, inf, inf

    def update(self, now: float) -> None:
        """Update `udp_blocked`."""
        self.udp_blocked = now >= self._blocked_at()

    def _blocked_at(self) -> float:
        return self._awaited_since + ANSWER_TIMEOUT + self._slack.least

    # Questions and answers.

    def set_tcp_members(self, members: Iterable[NodeKey], now: float) -> None:
        """The packets of these members take the gossip connection now."""
        before, self._by_tcp = self._by_tcp, frozenset(members)
        for key in self._retries.keys() - self._by_tcp:
            answered_at = self._retries[key].answered_at
            if answered_at is None or now - answered_at >= STABLE_AFTER:
                del self._retries[key]
        for key in self._by_tcp - before:
            known = self._retries.get(key)
            if known is None:
                self._retries[key] = _UdpRetry(now + FIRST_RETRY)
            else:
                every = known.failures.failed(now)
                self._retries[key] = _UdpRetry(now + every, every, failures=known.failures)

    def ask(
        self, view: View, silent: AbstractSet[bytes], stats: Mapping[bytes, PeerStats], now: float
    ) -> dict[NodeKey, bytes]:
        """The packets to send now, by member. The tunnels of the WireGuard keys `silent` do not answer. `stats` is what
        WireGuard reports of all peers."""
        # Tunnels by agreement that never worked say nothing about UDP, and neither do those over the gossip connection.
        attempts = {key for key in view.dialled if view.detours.get(key) != key}
        ignored = (view.members.get(key) for key in attempts | self._by_tcp)
        silent = silent - {member.certified.wireguard for member in ignored if member is not None}
        asked = []
        for key, known in self._retries.items():
            if known.answered_at is None and now >= known.at:
                known.at = now + known.every
                asked.append(key)
        if now >= self._ask_at_all_at:
            # A member may be silent only because the first of its endpoints is dead.
            self._ask_at_all_at = inf
            others = self._able_to_answer(view, frozenset(), stats)
            asked += [key for key in others if len(view.members[key].direct_endpoints) > 1][:MEMBERS_ASKED]
        elif self._falls_silent(silent):
            # If there is nobody to ask, this counts as no answer.
            self._awaited_since = now
            asked += self._able_to_answer(view, silent, stats)[:MEMBERS_ASKED]
        members = {key: view.members[key].certified.wireguard for key in asked if key in view.members}
        self._nonces = {key: drawn for key, drawn in self._nonces.items() if key in view.members}
        self._nonces |= {key: self._entropy(ENTROPY) for key in members}
        self._reminders |= {key: [now + each for each in REMINDERS] for key in members}
        return {key: initiation(self._own, to, self._wall(), self._nonces[key]) for key, to in members.items()}

    def _falls_silent(self, silent: AbstractSet[bytes]) -> bool:
        """Whether another tunnel has fallen silent, and others were not asked yet."""
        if not silent and not self._by_tcp and (self.udp_blocked or self._silent):
            self._answered()
        self._silent &= silent
        if silent <= self._silent or self._awaited_since < inf:
            return False
        self._silent = silent
        return True

    def _able_to_answer(
        self, view: View, silent: AbstractSet[bytes], stats: Mapping[bytes, PeerStats]
    ) -> list[NodeKey]:
        """The peers that may be asked. Those with the latest handshakes come first."""
        peers = view.members.rings.peers
        known = {key: view.members[key].certified.wireguard for key in peers if key not in self._by_tcp}
        ages = {
            key: stats[wireguard].age
            for key, wireguard in known.items()
            if wireguard in stats and wireguard not in silent
        }
        return sorted(ages, key=lambda key: (ages[key] is None, ages[key] or 0.0, key))

    def receive(self, packet: bytes, now: float) -> NodeKey | None:
        """The member that has answered with this packet."""
        found = next((key for key, drawn in self._nonces.items() if answered(packet, drawn)), None)
        if found is not None:
            self._answered()
            del self._nonces[found]
            if found in self._by_tcp:
                self._retries[found].answered_at = now
        return found

    def reminders(
        self, view: View, planned: Mapping[bytes, WgPeer], stats: Mapping[bytes, PeerStats], now: float
    ) -> dict[bytes, Endpoint]:
        """The peers to which WireGuard has to send something now, because they were asked, and where. `planned`: the
        peers as the interface should have them."""
        due = [view.members.get(key) for key, times in self._reminders.items() if times[0] <= now]
        later = {key: [at for at in times if at > now] for key, times in self._reminders.items()}
        self._reminders = {key: times for key, times in later.items() if times}
        found: dict[bytes, Endpoint] = {}
        for member in due:
            key = member.certified.wireguard if member is not None else b""
            if member is not None and key in planned and key in stats:
                endpoint = _listens_at(planned[key].endpoint, stats[key].endpoint, member.key in self._by_tcp)
                found |= {key: endpoint} if endpoint is not None else {}
        return found

    @property
    def answering_by_udp(self) -> frozenset[NodeKey]:
        """Members whose packets take the gossip connection, although their WireGuard answers small packets by UDP."""
        return frozenset(key for key in self._by_tcp if self._retries[key].answered_at is not None)

    def next_poll(self) -> float:
        """The next deadline if no member answers."""
        returns = (known.at for known in self._retries.values() if known.answered_at is None)
        reminders = (times[0] for times in self._reminders.values())
        return min(self._ask_at_all_at, inf if self.udp_blocked else self._blocked_at(), *returns, *reminders)


def _listens_at(planned: Endpoint | None, used: Endpoint | None, by_tcp: bool) -> Endpoint | None:
    """The endpoint of a member's WireGuard. The other end may have sent a test packet at the same time. Then `used` has
    a port where no WireGuard listens, and `planned` has the right one. `by_tcp`: `planned` stands for the gossip
    connection."""
    return planned if by_tcp or (planned and used and planned.host == used.host) else used
