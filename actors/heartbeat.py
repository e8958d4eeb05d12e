"""Runs the failure detector and the leader election of one mesh (`smeg.liveness.core`) as an actor."""

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor


class HeartbeatActor(CoreActor):
    kind = ActorKind.HEARTBEAT
