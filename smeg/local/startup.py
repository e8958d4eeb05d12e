"""How this node gets into a mesh, and the secret keys that the daemon hands to each mesh."""

from __future__ import annotations

from enum import Enum

from msgspec import Struct

from smeg.documents.keys import Secret


class Origin(Enum):
    """How this node gets into a mesh at this start."""

    FOUNDED = "founded"
    JOINED = "joined"
    RESUMED = "resumed"


class Keys(Struct, frozen=True):
    """The daemon's secret keys that a mesh needs."""

    identity: Secret
    curve: Secret
