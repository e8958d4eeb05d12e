"""Detects when UDP works with no member, and when it works again. The TCP fallback acts on that.

A *test packet* is a WireGuard handshake initiation that is never completed (`initiation.py`). A response shows that
packets get through both ways. Test packets go to

- a few other peers when a tunnel stops answering (is *silent*), and that tunnel's member if it has several endpoints.
  If none responds, UDP counts as blocked.
- a few other peers as soon as the replies of a slow tunnel are overdue (it is *suspected*), with the same result.
- members with several endpoints, if this node has just started and nobody responds.
- members that are reached over TCP, every few seconds, because UDP may work again.

WireGuard at the other end roams to the source of the test packet, until a packet comes by the right path. So several
keepalives follow each test packet. A single one might overtake the test packet or be lost.
"""

from collections.abc import Callable, Container, Iterable, Mapping
from collections.abc import Set as AbstractSet
from contextlib import suppress
from math import inf

from msgspec import Struct, field

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Entropy, NodeKey, Secret
from smeg.errors import RemoteError
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats, WgPeer
from smeg.paths.initiation import ENTROPY_BYTES, initiation, is_response_to
from smeg.paths.view import View
from smeg.util.backoff import Backoff

MEMBERS_TESTED = 3
"""The number of peers that get a test packet when a tunnel falls silent."""
ANSWER_TIMEOUT = 0.8
"""Seconds without any answer after which UDP counts as blocked, on a fast link."""
NEW_INTERFACE_SECONDS = 3.0
"""Seconds for which an interface is new. Only then does an unanswered first handshake mean that UDP is blocked: later
it may be the other node that is new, and not ready yet."""
TEST_ALL_ENDPOINTS_AFTER = 0.4
"""Seconds from the first handshake on a new interface until members are tested at all their endpoints."""
FIRST_RETRY = 1.0
"""Seconds from the move of a tunnel to TCP until its first test packet."""
RETRY_INTERVAL = 8.0
"""Seconds between its further test packets. This time doubles whenever the tunnel returns to UDP and fails there."""
LONGEST_RETRY_INTERVAL = 600.0
STABLE_AFTER = 60.0
"""Seconds that UDP must keep working before the return to UDP counts as a success."""
KEEPALIVE_DELAYS = (0.05, 0.2, 1.0)
"""Seconds from a test packet until each keepalive."""
TIMESTAMP_STEP = 1e-6
"""Seconds by which a test packet is dated after the previous one of the same second."""
_Stats = Mapping[bytes, PeerStats]  # By WireGuard key.


class _UdpRetry(Struct):
    """When to test UDP again for a member that is reached over TCP."""

    next_at: float
    interval: float = RETRY_INTERVAL
    udp_works_since: float | None = None  # Also set without a test, if only large packets are lost.
    failures: Backoff = field(
        default_factory=lambda: Backoff(first=2 * RETRY_INTERVAL, longest=LONGEST_RETRY_INTERVAL, reset_after=inf)
    )


class UdpTests:
    """Tests one interface. `margin` adds RTTs to timeouts. `wall` gives Unix time; other times are monotonic."""

    def __init__(self, own: Secret, entropy: Entropy, wall: Callable[[], int], margin: TimeoutMargin[bytes]) -> None:
        self._own = own
        self._entropy = entropy
        self._wall = wall
        self._margin = margin
        self.udp_blocked = False
        self.last_answer_at = -inf
        """When a member has last answered a handshake or a test packet by UDP."""
        self._new_until: float | None = None
        """Until when the interface is new. None while it is not open yet, and once any member has answered."""
        self._unanswered_since: float | None = None
        self._test_all_endpoints_at = inf
        self._suspected: AbstractSet[bytes] = frozenset()
        self._silent: AbstractSet[bytes] = frozenset()
        """The WireGuard keys of the tunnels whose suspicion, and whose silence, has already triggered a test."""
        self._tcp_members: frozenset[NodeKey] = frozenset()
        self._retries: dict[NodeKey, _UdpRetry] = {}
        self._test_entropy: dict[NodeKey, bytes] = {}
        """The random bytes of the last test packet to each member."""
        self._timestamp = 0.0
        """The Unix time in the last test packet."""
        self._keepalives_at: dict[NodeKey, list[float]] = {}
        """The times of the keepalives that each tested member still has to get."""

    def opened(self, now: float) -> None:
        self._new_until = now + NEW_INTERFACE_SECONDS

    def is_new(self, now: float) -> bool:
        """Whether the interface was just created, and no member has answered yet."""
        return self._new_until is not None and now < self._new_until

    def handshake_started(self, now: float) -> None:
        if self.is_new(now) and self._unanswered_since is None:
            self._unanswered_since = now
            self._test_all_endpoints_at = now + TEST_ALL_ENDPOINTS_AFTER

    def handshake_completed(self, at: float) -> None:
        """The latest handshake by UDP was at this time."""
        self.last_answer_at = max(self.last_answer_at, at)
        is_awaited = self._unanswered_since is not None and at > self._unanswered_since
        if is_awaited or self._new_until is not None:
            self._mark_udp_working()

    def _mark_udp_working(self) -> None:
        self.udp_blocked = False
        self._new_until = self._unanswered_since = None
        self._test_all_endpoints_at = inf

    def update(self, now: float) -> None:
        self.udp_blocked = now >= self._blocked_at()

    def _blocked_at(self) -> float:
        if self._unanswered_since is None:
            return inf
        return self._unanswered_since + ANSWER_TIMEOUT + self._margin.least

    def set_tcp_members(self, members: Iterable[NodeKey], now: float) -> None:
        """A recent return to UDP is remembered, so that the backoff grows if the tunnel falls back to TCP again."""
        before = self._tcp_members
        self._tcp_members = frozenset(members)

        not_continuously_on_tcp = self._retries.keys() - (before & self._tcp_members)
        for key in not_continuously_on_tcp:
            works_since = self._retries[key].udp_works_since
            if works_since is None or now - works_since >= STABLE_AFTER:
                del self._retries[key]

        for key in sorted(self._tcp_members - before):
            earlier = self._retries.get(key)
            if earlier is None:
                self._retries[key] = _UdpRetry(now + FIRST_RETRY)
            else:
                interval = earlier.failures.failed(now)
                self._retries[key] = _UdpRetry(now + interval, interval, failures=earlier.failures)

    def forget_failures(self, members: Container[NodeKey], now: float) -> None:
        """Earlier returns to UDP no longer count for these members. Those that are reached over TCP are tested soon."""
        for key in [key for key in self._retries if key in members]:
            retry = self._retries.pop(key)
            if key in self._tcp_members:
                self._retries[key] = _UdpRetry(min(retry.next_at, now + FIRST_RETRY))

    def take_due(
        self, view: View, suspected: AbstractSet[bytes], silent: AbstractSet[bytes], stats: _Stats, now: float
    ) -> dict[NodeKey, bytes]:
        """The test packets to send now, by member. `suspected` and `silent` are the WireGuard keys of tunnels."""
        tested = self._take_due_retries(view, now)
        if now >= self._test_all_endpoints_at:
            # A member may be silent only because the first of its endpoints is dead.
            self._test_all_endpoints_at = inf
            peers = self._testable_peers(view, frozenset(), stats)
            with_other_endpoints = [key for key in peers if len(view.members[key].direct_endpoints) > 1]
            tested += with_other_endpoints[:MEMBERS_TESTED]
        else:
            inconclusive = self._inconclusive_tunnels(view)
            # A fast tunnel is silent a moment after its suspicion, and gets its test then. A slow one takes seconds.
            slow_suspected = {key for key in suspected if self._margin.of(key)}
            failing = (slow_suspected | silent) - inconclusive
            self._forget_recovered(failing)
            tested += self._test_after_silence(view, silent - inconclusive, stats, now)
            tested += self._test_after_suspicion(view, failing, stats, now)
        return self._build_packets(tested, view)

    def _forget_recovered(self, failing: AbstractSet[bytes]) -> None:
        had_failures = self.udp_blocked or bool(self._suspected or self._silent)
        if had_failures and not failing and not self._tcp_members:
            # The failed tunnels answer again or are gone. No retry is left that could end the blocked state.
            self._mark_udp_working()
        self._suspected &= failing

    def _test_after_suspicion(self, view: View, failing: set[bytes], stats: _Stats, now: float) -> list[NodeKey]:
        """Start a test if a tunnel is newly suspected. Returns the members to test."""
        newly_suspected = failing - self._suspected - self._silent
        if not newly_suspected or self._unanswered_since is not None:
            return []
        other_peers = self._testable_peers(view, failing, stats)[:MEMBERS_TESTED]
        if other_peers:  # Without them, only the tunnel's own handshakes can tell whether the suspicion is right.
            self._suspected |= newly_suspected
            self._unanswered_since = now
        return other_peers

    def _test_after_silence(self, view: View, silent: AbstractSet[bytes], stats: _Stats, now: float) -> list[NodeKey]:
        """Start a test if a tunnel has fallen silent. Returns the members to test."""
        self._silent &= silent
        newly_silent = silent - self._silent
        awaits_answer = self._unanswered_since is not None
        if not newly_silent or awaits_answer:
            return []
        self._silent = silent
        self._unanswered_since = now

        # A laptop that comes home reaches its server only at the server's other endpoint.
        members_of_silent = filter(None, map(view.members.with_wireguard, sorted(silent)))
        with_other_endpoints = [each.key for each in members_of_silent if len(each.direct_endpoints) > 1]
        return self._testable_peers(view, silent, stats)[:MEMBERS_TESTED] + with_other_endpoints[:MEMBERS_TESTED]

    def _inconclusive_tunnels(self, view: View) -> set[bytes]:
        """The tunnels whose silence says nothing about UDP: those over TCP, and those still being hole punched."""
        # Once hole punching has succeeded, the agreed next hop is the member itself.
        being_punched = {key for key in view.direct_candidates if view.agreed_hops.get(key) != key}
        members = (view.members.get(key) for key in being_punched | self._tcp_members)
        return {member.certified.wireguard for member in members if member is not None}

    def _build_packets(self, tested: list[NodeKey], view: View) -> dict[NodeKey, bytes]:
        self._test_entropy = {key: entropy for key, entropy in self._test_entropy.items() if key in view.members}
        packets = {}
        for key in dict.fromkeys(tested):
            member = view.members.get(key)
            if member is None:
                continue
            entropy = self._entropy(ENTROPY_BYTES)
            self._test_entropy[member.key] = entropy
            timestamp = self._next_timestamp()
            # A member with a key of small order gets no packet, and so does not answer.
            with suppress(RemoteError):
                packets[member.key] = initiation(self._own, member.certified.wireguard, timestamp, entropy)
        return packets

    def _next_timestamp(self) -> float:
        """WireGuard ignores an initiation that is no newer than the last one, and `wall` has only whole seconds."""
        wall = self._wall()
        is_same_second = int(self._timestamp) == wall
        self._timestamp = self._timestamp + TIMESTAMP_STEP if is_same_second else wall
        return self._timestamp

    def _take_due_retries(self, view: View, now: float) -> list[NodeKey]:
        due = []
        for key, retry in self._retries.items():
            if retry.udp_works_since is None and now >= retry.next_at:
                retry.next_at = now + retry.interval
                if view.state_of(key).agreement.is_udp_mtu_low:
                    # Only large packets are lost on this path, and a test would briefly pull the other end off TCP.
                    retry.udp_works_since = now
                else:
                    due.append(key)
        return due

    def sent_to(self, member: NodeKey, now: float) -> None:
        self._keepalives_at[member] = [now + delay for delay in KEEPALIVE_DELAYS]

    def _testable_peers(self, view: View, silent: AbstractSet[bytes], stats: _Stats) -> list[NodeKey]:
        """The peers that should answer by UDP. Those with the latest handshakes come first."""
        ages = {}
        for key in view.members.peers:
            wireguard = view.members[key].certified.wireguard
            if key not in self._tcp_members and wireguard in stats and wireguard not in silent:
                age = stats[wireguard].age
                ages[key] = inf if age is None else age
        return sorted(ages, key=lambda key: (ages[key], key))

    def receive(self, packet: bytes, now: float) -> NodeKey | None:
        """Handle a response to a test packet. Returns the member that has sent it."""
        member = next((key for key, entropy in self._test_entropy.items() if is_response_to(packet, entropy)), None)
        if member is not None:
            self._mark_udp_working()
            self.last_answer_at = now
            del self._test_entropy[member]
            if member in self._tcp_members:
                self._retries[member].udp_works_since = now
        return member

    def take_follow_ups(
        self, view: View, planned: Mapping[bytes, WgPeer], stats: _Stats, now: float
    ) -> dict[bytes, Endpoint]:
        """The tunnels that need a keepalive now, because their members got a test packet, each with its endpoint."""
        endpoints = {}
        for key in self._take_due_keepalives(view, now):
            wireguard = view.members[key].certified.wireguard
            if wireguard not in planned or wireguard not in stats:
                continue
            wanted = planned[wireguard].endpoint
            used = stats[wireguard].endpoint
            # The other end may have sent a test packet, too. Then `used` has a port where no WireGuard listens.
            is_same_host = wanted is not None and used is not None and wanted.host == used.host
            endpoint = wanted if key in self._tcp_members or is_same_host else used
            if endpoint is not None:
                endpoints[wireguard] = endpoint
        return endpoints

    def _take_due_keepalives(self, view: View, now: float) -> list[NodeKey]:
        due: list[NodeKey] = []
        remaining: dict[NodeKey, list[float]] = {}
        for key, times in self._keepalives_at.items():
            if times[0] <= now and key in view.members:
                due.append(key)
            later = [at for at in times if at > now]
            if later:
                remaining[key] = later
        self._keepalives_at = remaining
        return due

    @property
    def answering_by_udp(self) -> frozenset[NodeKey]:
        """Members that are reached over TCP, although their WireGuard answers small packets by UDP."""
        return frozenset(key for key in self._tcp_members if self._retries[key].udp_works_since is not None)

    def next_poll(self) -> float:
        """When these tests need the next poll of WireGuard, or `inf`."""
        retries = (retry.next_at for retry in self._retries.values() if retry.udp_works_since is None)
        follow_ups = (times[0] for times in self._keepalives_at.values())
        blocked_at = inf if self.udp_blocked else self._blocked_at()
        return min(self._test_all_endpoints_at, blocked_at, *retries, *follow_ups)
