"""Helps another member to diagnose a tunnel: looks for its announced test handshake, and reports what became of it.

WireGuard refuses a handshake whose timestamp is older than the peer's last one, until the peer is removed. So the
initiator may ask to be removed and added again, which is done if WireGuard has accepted nothing from it.
"""

from collections.abc import Callable, Container, Mapping

from msgspec import Struct

from actors.wireguard_device.diagnosis.steps import (
    CHALLENGE_BYTES,
    Announcement,
    AnnouncementAck,
    Report,
    ReportRequest,
)
from smeg.documents.keys import Entropy
from smeg.documents.records import Member
from smeg.model.tunnels.interface import PeerStats
from smeg.util.rate_limits import TokenBucket, TokenBuckets

TEST_LIFETIME = 30.0
"""Seconds within which the `ReportRequest` has to follow an `Announcement`."""
RESET_INTERVAL = 10.0
"""The shortest time in seconds between two removals of one peer."""
MEMBER_RATE, MEMBER_BURST = 0.5, 3
"""The tests that one member may announce per second, and at once."""
TOTAL_RATE, TOTAL_BURST = 4.0, 32
"""The same for all members together."""
MAX_INITIATORS = 1024


class _Test(Struct, frozen=True):
    announcement: Announcement
    challenge: bytes
    received_bytes_before: int
    until: float


class Responder:
    """Keeps the latest test that each initiator has announced, and limits the rates of tests and resets.

    Initiators are identified by their certified WireGuard keys. `wall` gives seconds since 1970."""

    def __init__(self, entropy: Entropy, wall: Callable[[], int]) -> None:
        self._entropy = entropy
        self._wall = wall
        self._tests: dict[bytes, _Test] = {}
        self._limits = TokenBuckets(MEMBER_RATE, MEMBER_BURST, TokenBucket(TOTAL_RATE, TOTAL_BURST), MAX_INITIATORS)
        self._reset_limits = TokenBuckets(1 / RESET_INTERVAL, burst=1, total=None, most=MAX_INITIATORS)

    def poll_awaited_indexes(self, now: float) -> frozenset[bytes]:
        """Drop the expired tests, and return the sender indexes of the others."""
        self._tests = {key: test for key, test in self._tests.items() if now < test.until}
        return frozenset(test.announcement.index for test in self._tests.values())

    def begin(
        self, initiator: Member, step: Announcement, stats: Mapping[bytes, PeerStats], now: float
    ) -> AnnouncementAck | None:
        """Begin a test. Returns None for a repeated announcement, and if the rate limit is exceeded."""
        key = initiator.certified.wireguard
        is_repeated = key in self._tests and self._tests[key].announcement == step
        if is_repeated or not self._limits.take(key, now):
            return None

        challenge = self._entropy(CHALLENGE_BYTES)
        received_bytes = stats[key].received if key in stats else 0
        self._tests[key] = _Test(step, challenge, received_bytes, until=now + TEST_LIFETIME)
        return AnnouncementAck(step.index, challenge)

    def finish(
        self,
        initiator: Member,
        step: ReportRequest,
        stats: Mapping[bytes, PeerStats],
        arrived: Container[bytes] | None,
        now: float,
    ) -> Report | None:
        """Finish a test. Returns None if it is unknown. `arrived`: the sender indexes of the handshakes that have
        reached WireGuard's port, or None if they cannot be seen. The caller removes the peer if the report says so."""
        key = initiator.certified.wireguard
        test = self._tests.get(key)
        if test is None or (test.announcement.index, test.challenge) != (step.index, step.challenge):
            return None
        del self._tests[key]

        knows_key = test.announcement.wireguard == key and key in stats
        # WireGuard's counter starts at 0 again when a tunnel is restarted.
        has_accepted = knows_key and stats[key].received not in (0, test.received_bytes_before)
        wants_reset = step.asks_for_reset and knows_key and not has_accepted
        resets = wants_reset and self._reset_limits.take(key, now)

        has_arrived = None if arrived is None else step.index in arrived
        wall = max(0, self._wall())
        return Report(
            step.index, has_arrived, knows_key=knows_key, has_accepted=has_accepted, has_reset_peer=resets, wall=wall
        )
