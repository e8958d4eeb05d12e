"""The order in which the actors of a daemon are stopped."""

from __future__ import annotations

from actors.address import ActorKind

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
