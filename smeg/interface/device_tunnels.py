"""Watches the tunnels with devices: when they shook hands, and whether one connects that its other peer serves.

A file that is switched on begins with a handshake. Its first packet wakes the actor (`smeg/relaying/shared_port.py`),
so nothing is polled for this. When this node begins to stand by for a device, it ends their session. So every session
from then on means that the device has switched to this node.

The device may have done so just before. Then it would not notice the end of the session for a while. So this node
begins a handshake, which is answered only if its file is still on.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from math import inf

from smeg import messages as m
from smeg.interface.interface import Interface
from smeg.model.tunnels.interface import PeerStats, has_session
from smeg.rate_limits import TokenBuckets

HANDSHAKE_SECONDS = 3.0
"""For so long after the first packet of a handshake, WireGuard is polled often to see its end."""
ASK_INTERVAL_SECONDS = 120.0
ASKS_AT_ONCE = 3
"""A device is asked so often without delay, and then once in each interval. If both of its files are on, it answers
both peers, and they would take turns without end."""
MAX_TRACKED = 256
JITTER_SECONDS = 2


class DeviceTunnels:
    """`wall` gives seconds since 1970."""

    def __init__(self, mesh: str, interface: Interface, wall: Callable[[], int]) -> None:
        self._interface = interface
        self._wall = wall
        self._served = m.DevicesServed(mesh, ())
        self._seen = m.DevicesSeen(mesh, {}, {})
        self._standby: Mapping[bytes, int] = {}
        """The devices whose earlier sessions have been ended, each with the turn of its other peer at that time."""
        self._received: Mapping[bytes, int] = {}
        """The bytes from each of them, at the last poll."""
        self._asks = TokenBuckets(1 / ASK_INTERVAL_SECONDS, ASKS_AT_ONCE, None, MAX_TRACKED)
        self._handshake_until = -inf

    def set_served(self, served: m.DevicesServed) -> None:
        self._served = served

    @property
    def stands_by(self) -> bool:
        return bool(self._served.standby)

    def is_connecting(self, now: float) -> bool:
        """Whether a device for which this node stands by may be about to complete a handshake."""
        return self.stands_by and (now < self._handshake_until or self._standby != self._served.standby)

    def update(self, stats: Mapping[bytes, PeerStats], now: float) -> list[m.DevicesSeen]:
        """Look at fresh counters. Returns a report if there is news."""
        standby = {key: turn for key, turn in self._served.standby.items() if key in stats}
        earlier = {key for key, turn in standby.items() if self._standby.get(key) != turn and has_session(stats[key])}
        received = {key: 0 if key in earlier else stats[key].received for key in standby}
        if earlier or any(count > self._received.get(key, 0) for key, count in received.items()):
            self._handshake_until = now + HANDSHAKE_SECONDS
        self._end_sessions({key: stats[key] for key in sorted(earlier)}, now)
        self._standby, self._received = self._served.standby, received
        calling = {key: turn for key, turn in standby.items() if key not in earlier and has_session(stats[key])}
        before, self._seen = self._seen, m.DevicesSeen(self._seen.mesh, self._handshakes(stats), calling)
        return [] if self._seen == before else [self._seen]

    def _end_sessions(self, tunnels: Mapping[bytes, PeerStats], now: float) -> None:
        asked = {key: tunnel.endpoint for key, tunnel in tunnels.items() if self._asks.take(key, now)}
        self._interface.send_keepalives(asked, restart=True)
        self._interface.reset_peers(tunnels.keys() - asked.keys())

    def _handshakes(self, stats: Mapping[bytes, PeerStats]) -> dict[bytes, int]:
        wall, times = self._wall(), {}
        for key in (client.wireguard for client in self._served.clients):
            known = self._seen.handshakes.get(key, 0)
            age = stats[key].age if key in stats else None
            at = known if age is None or abs(wall - age - known) <= JITTER_SECONDS else round(wall - age)
            if at > 0:
                times[key] = at
        return times
