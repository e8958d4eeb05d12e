"""The actor that finds out who is alive in one mesh, and who leads: owns `smeg.liveness.core.Heartbeat`."""

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor


class HeartbeatActor(CoreActor):
    kind = ActorKind.HEARTBEAT
