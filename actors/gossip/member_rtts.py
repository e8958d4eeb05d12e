"""Collects the RTTs to other hosts, and reports to each mesh the RTTs of its members that are long enough to matter.

The kernel measures the RTT of each gossip connection. Timeouts, such as for WireGuard handshakes, grow with it.
"""

from collections import OrderedDict
from math import ceil, log2

from smeg import messages as m
from smeg.model.timeouts import SLOW_RTT
from smeg.model.tunnels.round_trip import UNKNOWN_RTT, RoundTrip
from smeg.paths.address_book import AddressBook

MIN_REPORTED_RTT = SLOW_RTT
"""In seconds."""
STEPS_PER_DOUBLING = 2
"""Times are rounded up on a logarithmic scale, so that small changes are not reported."""
MAX_CONNECTIONS = 4096


class MemberRtts:
    """The rounded RTTs of the daemon's most recently measured gossip connections, for all meshes.

    `curve` is the ZeroMQ CURVE public key of the other end of a connection."""

    def __init__(self, address_book: AddressBook) -> None:
        self._address_book = address_book
        self._rtts: OrderedDict[bytes, RoundTrip] = OrderedDict()
        self._needs_report = False

    def record(self, curve: bytes, rtt: RoundTrip) -> None:
        coarse = RoundTrip(_rounded_up(rtt.smoothed), _rounded_up(rtt.variation))
        if self._rtts.get(curve) != coarse:
            self._needs_report = True

        self._rtts[curve] = coarse
        self._rtts.move_to_end(curve)
        if len(self._rtts) > MAX_CONNECTIONS:
            self._rtts.popitem(last=False)

    def members_changed(self) -> None:
        """A node whose round-trip time was measured may be a member now."""
        self._needs_report = True

    def take_reports(self) -> list[m.RttsMeasured]:
        """One report for each mesh, if anything may have changed since the last call."""
        if not self._needs_report:
            return []
        self._needs_report = False

        slow = {curve: rtt for curve, rtt in self._rtts.items() if rtt.smoothed >= MIN_REPORTED_RTT}
        fastest = min(self._rtts.values(), key=lambda rtt: rtt.smoothed, default=UNKNOWN_RTT)
        estimate_for_new_links = fastest if fastest.smoothed >= MIN_REPORTED_RTT else UNKNOWN_RTT

        out = []
        for mesh in self._address_book.meshes():
            holders = self._address_book.members_by_curve(mesh, slow)
            members = {member.key: slow[curve] for curve, member in holders.items()}
            tunnels = {member.certified.wireguard: slow[curve] for curve, member in holders.items()}
            out.append(m.RttsMeasured(mesh, members, tunnels, estimate_for_new_links))
        return out


def _rounded_up(seconds: float) -> float:
    """The time, rounded up to the next step; 0 if it is too short to matter."""
    if seconds < MIN_REPORTED_RTT / 2:
        return 0.0
    steps = ceil(STEPS_PER_DOUBLING * log2(seconds))
    return 2 ** (steps / STEPS_PER_DOUBLING)
