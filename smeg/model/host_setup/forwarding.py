"""Enumerates how far smegmesh may enable IPv6 forwarding (the configuration key `forwarding`), and how a kernel can."""

from __future__ import annotations

from enum import StrEnum


class Mode(StrEnum):
    """How much of IPv6 forwarding smegmesh may turn on, beside what `exit offer` and `share` need."""

    MESH = "mesh"
    """Forwarding for the interfaces of meshes, if the kernel can do that."""
    HOST = "host"
    """Forwarding for the whole host, if the interface of the mesh is not enough."""
    NONE = "none"
    """Nothing. Missing forwarding is only reported."""


class ForwardingScope(StrEnum):
    """The narrowest scope for which the kernel can enable IPv6 forwarding."""

    INTERFACE = "interface"
    """Since Linux 6.17."""
    HOST = "host"
