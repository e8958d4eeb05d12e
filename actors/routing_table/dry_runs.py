"""Selects the routes as if some nodes had failed, for `smeg-cli plan --without`. It never changes the live table.

A dry run feeds the newest inputs to an empty table. So it gives the routes after convergence, without a hold-down.
"""

from collections.abc import Iterator

from actors.routing_table.core import RoutingTable
from actors.routing_table.mailbox import Inbox
from actors.runtime.wiring import STATES, StateKey, state_key
from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.util.replacing import replace


class DryRuns:
    def __init__(self, live: RoutingTable) -> None:
        self._live = live
        self._newest: dict[StateKey, Inbox] = {}

    def note(self, message: Inbox) -> None:
        if isinstance(message, m.MeshStopped):
            kept = self._newest.items()
            self._newest = {(cls, mesh, source): each for (cls, mesh, source), each in kept if mesh != message.mesh}
        elif type(message) in STATES:
            self._newest[state_key(message)] = message

    def run(self, request: m.DryRunAsked, now: float) -> m.DryRunDone:
        table = self._live.empty_copy()
        for message in self._inputs(request.failed):
            table.handle(message, now)
        by_mesh = {each.mesh: each for each in table.settle(now) if isinstance(each, m.RoutesChanged)}
        return m.DryRunDone(request, by_mesh.get(request.mesh))

    def _inputs(self, failed: frozenset[NodeKey]) -> Iterator[Inbox]:
        # A node keeps its subnet routers while they work, even if a new table would choose others.
        for routers in self._live.routers_in_use():
            yield routers
            yield m.LivenessChanged(routers.mesh, None, failed)  # In case the mesh has reported none yet.
        for message in self._newest.values():
            if isinstance(message, m.LivenessChanged):
                yield replace(message, pruned=message.pruned | failed)
            else:
                yield message
