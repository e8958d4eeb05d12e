"""Changes of the configuration while the daemon runs."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from smeg.model.host_setup.hooks import Hooks
from smeg.model.membership.record_settings import MeshSettings
from smeg.model.routes.route_policy import RoutePolicy


class Reconfigured(Struct, frozen=True):
    """The settings for the whole daemon, read again."""

    name: str
    keepalive: int
    """In seconds; only clients use it."""
    routes: RoutePolicy
    zone: str = "smeg"
    """The DNS zone of all meshes."""


class DomainsAccepted(Struct, frozen=True):
    """The outside domains in which the owner of this host lets meshes give names."""

    domains: Mapping[str, str]
    """The id of the mesh for each domain."""


class ResolvedTurnedOff(Struct, frozen=True):
    """After a reload, no DNS actor will register at systemd-resolved. The present actor is about to be stopped."""


class ResolvedAvoided(Struct, frozen=True):
    """Whether the hosts file has to stand in for systemd-resolved, because a registration would turn off the only DNS
    servers of this host."""

    is_avoided: bool


class SelfConfigured(Struct, frozen=True):
    """The settings for this node's record in a mesh, read again."""

    mesh: str
    settings: MeshSettings


class InterfaceConfigured(Struct, frozen=True):
    """The settings for the interface of a mesh."""

    mesh: str
    mtu: int
    keepalive: int
    """Seconds between two keepalive packets of a client."""
    bridges: bool
    """Whether other members reach other meshes through this node."""
    hooks: Hooks
