"""Runs the failure detector and the leader election of one mesh (`actors.heartbeat.core`) as an actor."""

from actors.heartbeat.mailbox import Inbox, Outbox
from actors.runtime.address import ActorKind
from actors.runtime.base import CoreActor


class HeartbeatActor(CoreActor[Inbox, Outbox]):
    kind = ActorKind.HEARTBEAT
