"""The actor of the documents of one mesh, a CRDT of its members: owns `smeg.membership.core.Membership`."""

from actors.runtimes.address import ActorKind
from actors.runtimes.base import CoreActor


class MembershipActor(CoreActor):
    kind = ActorKind.MEMBERSHIP
