"""The interface with this node's former WireGuard key. It exists beside the interface with the present key.

Usually an earlier actor has created it. It keeps its tunnels, and is removed when the former key expires.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from smeg.device.former_keys import second_interface
from smeg.device.interface import Interface, OpenBackend
from smeg.errors import LocalError
from smeg.model.device import DeviceState, InterfaceSpec, WgPeer
from smeg.model.forwarding import NOTHING
from smeg.model.members import Members
from smeg.model.new_keys import KeptKey
from smeg.schedule import Schedule

TRY_AGAIN = 5.0
"""Seconds from a failure until the next attempt."""
HAND_OVER = 0.25
"""Seconds for which packets from this host to members still leave by the former interface. After that, the members have
heard of the new key."""
KEEP_TUNNELS_FOR = 10.0
"""Seconds for which its tunnels stay as they are, because actors that have just started agree on paths again."""


class FormerInterface:
    """`spec` is the one of the present interface. `wall` gives seconds since 1970."""

    def __init__(
        self, mesh: str, kept: KeptKey | None, spec: InterfaceSpec, open_backend: OpenBackend, wall: Callable[[], int]
    ) -> None:
        self._mesh = mesh
        self._kept = kept
        self._wall = wall
        self._interface: Interface | None = None
        if kept is not None:
            spec = replace(spec, name=kept.interface, private_key=kept.secret, listen_port=kept.port)
            self._interface = Interface(spec, open_backend)
        self._target: DeviceState | None = None
        """The state that the present interface should have."""
        self._members = Members()
        self._follows_at = 0.0
        """The time from which this interface has the same tunnels as the present one."""
        self._leads = True
        self._due: float | None = None
        """When to update this interface."""

    def follow(self, target: DeviceState, members: Members, counts: bool, now: float) -> None:
        """The present interface should have this state from now on. `counts`: whether the members still use the former
        key."""
        if self._interface is None or target is self._target:
            return
        if not counts:
            self.close()
            return
        first, self._target, self._members = self._target is None, target, members
        if first:
            self._follows_at = now + KEEP_TUNNELS_FOR
        self._apply(now)
        if first:
            self._due = now + HAND_OVER

    def act(self, schedule: Schedule) -> None:
        if schedule.is_due(self._due):
            now = schedule.now
            self._due, self._leads = self._follows_at if now < self._follows_at else None, False
            self._apply(now)

    def check(self, now: float) -> None:
        """Check whether the former key has expired, and whether another program has changed the interface."""
        if self._interface is None or self._kept is None:
            return
        if self._kept.until <= self._wall():
            self.close()
        elif self._interface.backend is not None:
            if not self._interface.is_unchanged(self._interface.backend):
                self._apply(now)
            self._interface.let_pass(NOTHING, manage=False)

    def close(self) -> None:
        """Remove the interface, even if only an earlier daemon has opened it."""
        interface, self._interface, self._due = self._interface, None, None
        if interface is None or self._kept is None:
            return
        try:
            if interface.backend is None:
                interface.open((self._kept.port,))
            interface.close()
        except LocalError:
            # The interface does not exist and cannot be created, so there is nothing to remove.
            return

    def _apply(self, now: float) -> None:
        interface, kept, target = self._interface, self._kept, self._target
        if interface is None or kept is None or target is None:
            return
        if kept.until <= self._wall():
            self.close()
            return
        try:
            backend = interface.backend or interface.open((kept.port,))[0]
            # Only the present interface has routes to single members, which limit the size of packets.
            backend.limit_packet_sizes({})
            wanted = second_interface(target, self._mesh, kept.public, kept.port, self._leads)
            interface.change(backend, replace(wanted, peers=self._peers(interface, target, now)))
            interface.let_pass(NOTHING, manage=False)
        except LocalError:
            self._due = now + TRY_AGAIN

    def _peers(self, interface: Interface, target: DeviceState, now: float) -> Mapping[bytes, WgPeer]:
        """The peers of the present interface. At first this interface keeps its own peers, except those that are no
        longer members."""
        if now >= self._follows_at or not interface.peers:
            return target.peers
        keys = {member.certified.wireguard for member in self._members.table.values()}
        kept = {key: peer for key, peer in interface.peers.items() if key in keys or key in target.peers}
        # Preshared keys are agreed on for the present key only.
        return {key: replace(peer, preshared=None) if peer.preshared else peer for key, peer in kept.items()}
