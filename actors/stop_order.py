"""Stops the actors of a daemon in stages."""

from __future__ import annotations

from collections.abc import Iterable

from actors.address import ActorKind
from actors.mesh_supervision import MeshSupervision
from actors.meshes import Meshes
from actors.supervision import Callback, Supervisor
from smeg import messages as m
from smeg.core import Message

STAGES: tuple[tuple[tuple[ActorKind, ...], float], ...] = (
    ((ActorKind.CONTROL,), 2.0),
    ((ActorKind.MESH, ActorKind.HEARTBEAT, ActorKind.PATHS), 2.0),
    ((ActorKind.MEMBERSHIP,), 2.0),
    ((ActorKind.DEVICE,), 8.0),
    (
        (
            ActorKind.ROUTING,
            ActorKind.EXIT,
            ActorKind.RULES,
            ActorKind.PROBER,
            ActorKind.PORT_MAPPING,
            ActorKind.DNS,
            ActorKind.METRICS,
            ActorKind.HOSTS,
        ),
        1.0,
    ),
    ((ActorKind.GOSSIP,), 3.0),
    ((ActorKind.STORE,), 5.0),
)
"""The order in which actors are stopped, and the seconds that each stage may take. No actor sends messages to one that
was stopped in an earlier stage."""
TUNNELS = frozenset({ActorKind.DEVICE, ActorKind.PATHS})
"""Actors that get no `Release` if the tunnels stay for the next daemon."""


def stop_in_stages(
    supervisor: Supervisor,
    meshes: Meshes,
    mesh_supervision: MeshSupervision,
    stays: m.Leftovers,
    now: float,
    then: Callback,
) -> Iterable[Message]:
    """Begin the first stage. `then` is called after the last one."""

    def stop_stage(number: int, now: float) -> Iterable[Message]:
        if number == len(STAGES):
            return then(now)
        roles, timeout = STAGES[number]
        # Whether the actors of this stage remove what they hold outside the process.
        releases = stays is m.Leftovers.NOTHING or (stays is m.Leftovers.TUNNELS and TUNNELS.isdisjoint(roles))
        if releases and ActorKind.DEVICE in roles:
            for mesh in meshes:
                mesh_supervision.start_cleaner(mesh)
        slots = [(role, mesh) for role in roles for mesh in ("", *meshes)]
        if releases:
            supervisor.tell(slots, m.Release())
        if stays is not m.Leftovers.NOTHING:
            supervisor.tell([slot for slot in slots if slot[0] is ActorKind.HEARTBEAT], m.Restarting())
        return supervisor.stop(slots, now, lambda at: stop_stage(number + 1, at), timeout)

    supervisor.begin_shutdown()
    return stop_stage(0, now)
