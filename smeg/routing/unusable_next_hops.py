"""Decides through which members no route may lead: the pruned ones, and those that were shut down.

A member whose daemon is down keeps its routes for `restartGrace`, because its kernel still forwards. But a host that is
shut down announces a restart, too, and nobody can dial it if it is behind NAT. So the grace ends on this node when the
member's tunnel falls silent. The member stays lost until its daemon is back: an unused tunnel shows no silence.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.documents.keys import NodeKey


class UnusableNextHops:
    def __init__(self, mesh: str) -> None:
        self._liveness = m.LivenessChanged(mesh, None, frozenset())
        self._tunnels = m.TunnelsPolled(mesh, {})
        self._shut_down: frozenset[NodeKey] = frozenset()

    @property
    def keys(self) -> frozenset[NodeKey]:
        return self._liveness.pruned | self._shut_down if self._shut_down else self._liveness.pruned

    def set_liveness(self, liveness: m.LivenessChanged) -> None:
        self._liveness = liveness
        self._shut_down &= liveness.down

    def set_tunnels(self, tunnels: m.TunnelsPolled) -> bool:
        """Returns whether a member was lost. An older silence is no evidence: a relay or TCP may work around it."""
        before, self._tunnels = self._tunnels, tunnels
        fell_silent = tunnels.silent.keys() - before.silent.keys()
        lost = (self._liveness.down & (fell_silent | tunnels.silent_through_relay)) - self._shut_down
        self._shut_down |= lost
        return bool(lost)
