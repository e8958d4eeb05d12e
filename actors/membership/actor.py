"""Runs the membership CRDT of one mesh, with its gossip and anti-entropy (`actors.membership.core`), as an actor."""

from actors.membership.mailbox import Inbox, Outbox
from actors.runtime.address import ActorKind
from actors.runtime.base import CoreActor


class MembershipActor(CoreActor[Inbox, Outbox]):
    kind = ActorKind.MEMBERSHIP
