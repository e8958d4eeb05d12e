"""Runs the membership CRDT of one mesh, with its gossip and anti-entropy (`smeg.membership.core`), as an actor."""

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor


class MembershipActor(CoreActor):
    kind = ActorKind.MEMBERSHIP
