"""The actor that finds out who is alive in one mesh, and who leads: owns `smeg.liveness.core.Heartbeat`."""

from __future__ import annotations

from actors.address import ActorKind
from actors.base import CoreActor


class HeartbeatActor(CoreActor):
    kind = ActorKind.HEARTBEAT
