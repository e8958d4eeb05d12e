"""Tracks the members that must not be next hops: pruned members, and those whose host was shut down.

As in BGP graceful restart, a member whose daemon is down keeps its routes for `restartGrace`, because its kernel still
forwards. But a host that shuts down announces a restart, too, and cannot be probed behind NAT. So a member is unusable
from when its tunnel stops responding. That lasts until its daemon is back, because an idle tunnel gives no evidence.
"""

from smeg import messages as m
from smeg.documents.keys import NodeKey


class UnusableNextHops:
    """Combines the failure detector's results with the state of the tunnels. `keys` are the unusable members."""

    def __init__(self, mesh: str) -> None:
        self._liveness = m.LivenessChanged(mesh, leader=None, pruned=frozenset())
        self._tunnels = m.TunnelsPolled(mesh, silent={})
        self._shut_down: frozenset[NodeKey] = frozenset()

    @property
    def keys(self) -> frozenset[NodeKey]:
        if not self._shut_down:
            return self._liveness.pruned  # The union would be an equal copy.
        return self._liveness.pruned | self._shut_down

    def set_liveness(self, liveness: m.LivenessChanged) -> None:
        self._liveness = liveness
        self._shut_down &= liveness.down  # The members whose daemon is down.

    def set_tunnels(self, tunnels: m.TunnelsPolled) -> bool:
        """Returns whether a member became unusable. A direct tunnel that already was `silent` (unresponsive) at the
        last poll does not count, because the member may be reached through a relay or over TCP instead."""
        before, self._tunnels = self._tunnels, tunnels
        newly_unresponsive = tunnels.silent.keys() - before.silent.keys()
        unresponsive = newly_unresponsive | tunnels.silent_through_relay
        newly_shut_down = (self._liveness.down & unresponsive) - self._shut_down
        self._shut_down |= newly_shut_down
        return bool(newly_shut_down)
