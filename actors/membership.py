"""The actor of the documents of one mesh, a CRDT of its members: owns `smeg.membership.core.Membership`."""

from __future__ import annotations

from actors.address import ActorKind
from actors.base import CoreActor


class MembershipActor(CoreActor):
    kind = ActorKind.MEMBERSHIP
