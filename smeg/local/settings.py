"""How this node gets into a mesh, and the secret keys that the daemon hands to each mesh."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum

from smeg.documents.keys import Secret


class Origin(Enum):
    """How this node gets into a mesh at this start."""

    FOUNDED = "founded"
    JOINED = "joined"
    RESUMED = "resumed"


@dataclass(frozen=True, slots=True)
class Keys:
    """The daemon's secret keys that a mesh needs."""

    identity: Secret = field(repr=False)
    curve: Secret = field(repr=False)
