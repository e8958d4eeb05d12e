"""The order in which the actors of a daemon are stopped."""

from __future__ import annotations

from actors.address import Role

STAGES: tuple[tuple[tuple[Role, ...], float], ...] = (
    ((Role.CONTROL,), 2.0),
    ((Role.MESH, Role.HEARTBEAT, Role.PATHS), 2.0),
    ((Role.MEMBERSHIP,), 2.0),
    ((Role.DEVICE,), 8.0),
    ((Role.ROUTING, Role.EXIT, Role.RULES, Role.PROBER, Role.PORT_MAPPING, Role.DNS, Role.METRICS, Role.HOSTS), 1.0),
    ((Role.GOSSIP,), 3.0),
    ((Role.STORE,), 5.0),
)
"""The order in which actors are stopped, and the seconds that each stage may take. No actor sends messages to one that
was stopped in an earlier stage."""
