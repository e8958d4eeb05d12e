"""Holds the RTT of a link, and derives timeouts from it.

The estimate is TCP's SRTT and RTTVAR (RFC 6298), which the kernel keeps for every connection.
"""

from msgspec import Struct

MIN_RTO = 0.2
"""The shortest retransmission timeout of TCP in seconds (Linux's TCP_RTO_MIN)."""


class RoundTrip(Struct, frozen=True):
    """SRTT and RTTVAR, in seconds."""

    smoothed: float = 0.0
    variation: float = 0.0

    @property
    def response_time(self) -> float:
        """Seconds within which a response comes, if nothing is lost."""
        return self.smoothed + 2 * self.variation

    def time_for(self, exchanges: int) -> float:
        """Seconds for this many consecutive round trips, plus one retransmission."""
        retransmission = max(MIN_RTO, self.smoothed + 4 * self.variation)
        return exchanges * self.smoothed + retransmission


UNKNOWN_RTT = RoundTrip()
"""For a link that was not measured, or has a negligible RTT."""
