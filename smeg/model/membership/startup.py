"""Defines what the daemon passes to a mesh's actors at their start: how the node enters the mesh, and its keys."""

from enum import Enum

from msgspec import Struct

from smeg.documents.keys import Secret


class Origin(Enum):
    FOUNDED = "founded"
    JOINED = "joined"
    RESUMED = "resumed"


class Keys(Struct, frozen=True):
    identity: Secret
    """The Ed25519 key that signs this node's documents."""
    curve: Secret
    """The X25519 key of the gossip connections (ZeroMQ CURVE)."""
