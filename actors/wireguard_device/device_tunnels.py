"""Tracks the handshakes of devices, and detects their failover to this node.

A device has one config file for each of its two peers, and begins a handshake when its user activates one. When the
other peer begins to serve a device, this node is on standby and ends its own session with the device. So any later
session means that the device has switched to this node. The handshake wakes the actor
(`actors/wireguard_device/shared_port.py`).

The device may have switched just before, and would not notice the end of its session for a while. So this node starts a
handshake itself, which the device answers only if the config for this node is still active.
"""

from collections.abc import Callable, Mapping
from math import inf

from actors.wireguard_device.interface import Interface
from smeg import messages as m
from smeg.model.tunnels.interface import PeerStats, has_session
from smeg.util.rate_limits import TokenBuckets

HANDSHAKE_SECONDS = 3.0
"""For so long after the first packet of a handshake, WireGuard is polled often to see its end."""
HANDSHAKE_INTERVAL_SECONDS = 120.0
HANDSHAKE_BURST = 3
"""The rate limit for handshakes to one device. A device with both configs active would otherwise flap forever."""
MAX_TRACKED = 1024
JITTER_SECONDS = 2
"""The computed time of one handshake may vary by this much between two polls."""


class DeviceTunnels:
    """Turns WireGuard's counters into `DevicesSeen`: the last handshakes, and which devices have switched to here."""

    def __init__(self, mesh: str, interface: Interface, wall: Callable[[], int]) -> None:
        self._interface = interface
        self._unix_time = wall
        self._served = m.DevicesServed(mesh, ())
        self._last_report = m.DevicesSeen(mesh, {}, {})
        self._ended_in_epoch: Mapping[bytes, int] = {}
        """The devices whose earlier sessions have been ended, each with its *epoch*, which counts its failovers."""
        self._received_bytes: Mapping[bytes, int] = {}
        """The bytes from each of them, at the last poll."""
        self._rate_limits = TokenBuckets(1 / HANDSHAKE_INTERVAL_SECONDS, HANDSHAKE_BURST, total=None, most=MAX_TRACKED)
        self._handshake_until = -inf

    def set_served(self, served: m.DevicesServed) -> None:
        self._served = served

    @property
    def stands_by(self) -> bool:
        return bool(self._served.standby)

    def is_connecting(self, now: float) -> bool:
        """Whether a device for which this node stands by may be about to complete a handshake."""
        has_sessions_to_end = self._ended_in_epoch != self._served.standby
        return self.stands_by and (has_sessions_to_end or now < self._handshake_until)

    def update(self, stats: Mapping[bytes, PeerStats], now: float) -> list[m.DevicesSeen]:
        """End stale sessions, and detect failovers from fresh counters. Returns a report if anything has changed."""
        standby = {key: epoch for key, epoch in self._served.standby.items() if key in stats}
        connected = {key: epoch for key, epoch in standby.items() if has_session(stats[key])}
        stale = {key for key, epoch in connected.items() if self._ended_in_epoch.get(key) != epoch}
        switched = {key: epoch for key, epoch in connected.items() if key not in stale}

        received = {key: 0 if key in stale else stats[key].received for key in standby}  # Ending resets the counter.
        has_new_packets = any(count > self._received_bytes.get(key, 0) for key, count in received.items())
        if stale or has_new_packets:
            self._handshake_until = now + HANDSHAKE_SECONDS
        self._end_sessions({key: stats[key] for key in sorted(stale)}, now)
        self._ended_in_epoch = self._served.standby
        self._received_bytes = received

        before = self._last_report
        self._last_report = m.DevicesSeen(before.mesh, self._handshake_times(stats), switched)
        return [] if self._last_report == before else [self._last_report]

    def _end_sessions(self, tunnels: Mapping[bytes, PeerStats], now: float) -> None:
        to_handshake = {key: each.endpoint for key, each in tunnels.items() if self._rate_limits.take(key, now)}
        self._interface.send_keepalives(to_handshake, restart=True)
        self._interface.reset_peers(tunnels.keys() - to_handshake.keys())  # Over the rate limit: no handshake.

    def _handshake_times(self, stats: Mapping[bytes, PeerStats]) -> dict[bytes, int]:
        unix_time = self._unix_time()
        known = self._last_report.handshakes
        times = {}
        for device in self._served.clients:  # The message calls the devices `clients`.
            key = device.wireguard
            age = stats[key].age if key in stats else None
            if age is not None and abs(unix_time - age - known.get(key, 0)) > JITTER_SECONDS:
                times[key] = round(unix_time - age)
            elif key in known:
                times[key] = known[key]
        return {key: at for key, at in times.items() if at > 0}
