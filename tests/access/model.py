"""Says who may reach what after ordinary commands. It imports nothing of smegmesh. Times are in Unix seconds."""

from __future__ import annotations

from dataclasses import dataclass, field
from math import inf

PORTS = {"tag:dev": 1, "user:ada": 2, "user:bob": 3}
"""The ACL opens one port of every member to each of these."""


@dataclass(eq=False)
class Access:
    """A token, a device, or one membership of a machine."""

    name: str = ""
    owner: str | None = None
    is_dev: bool = False
    ends: float = inf
    state: str = "in"
    """Or `forgotten`, `left` or `gone`. Only the last one is final."""
    is_admin: bool = False
    issuer: Access | None = None
    """The admin that has signed its token or certificate."""
    peer: Access | None = None
    """Only a device has one."""


@dataclass
class Model:
    machines: list[Access] = field(default_factory=list)
    tokens: list[Access] = field(default_factory=list)
    now: float = 0

    def is_valid(self, one):
        return one.state == "in" and self.now < one.ends and (one.peer is None or self.is_valid(one.peer))

    def ports(self, one):
        """The ports that it reaches. None if no member may have a tunnel for it."""
        names = {f"user:{one.owner}", "tag:dev" if one.is_dev else ""}
        return {PORTS[name] for name in names & PORTS.keys()} if self.is_valid(one) else None

    def may_return(self):
        return [each for each in self.machines if each.state != "gone"]

    def find(self, name, among):
        """None if the name is unknown or ambiguous. What `members` shows comes first, and what has left last."""

        def rank(one):
            if one.peer is not None:
                return 0 if self.is_valid(one.peer) else 2
            return {"in": 0, "forgotten": int(self.now < one.ends), "left": 2}[one.state]

        named = [each for each in among if each.name == name]
        best = [each for each in named if rank(each) == min(map(rank, named))]
        return best[0] if len(best) == 1 else None

    def join(self, name, token, earlier):
        """A token works once. A new membership ends the machine's earlier one, but not its role as an admin."""
        member = Access(name, token.owner, token.is_dev, token.ends, is_admin=earlier.is_admin, issuer=token.issuer)
        token.state = "gone"
        self._end(earlier)
        for each in (*self.tokens, *self.machines, member):
            each.issuer = member if each.issuer is earlier else each.issuer
        self.machines.append(member)
        return member

    def evict(self, one):
        self._end(one)
        self.remove_admin(one)

    def evict_owner(self, owner):
        for each in (*self.tokens, *self.may_return()):
            if each.owner == owner:
                self.evict(each)

    def remove_admin(self, admin):
        """Its unused tokens end, and the machines that it has invited cannot return once they have left."""
        if admin.is_admin:
            admin.is_admin = False
            for each in (*self.tokens, *(each for each in self.machines if each.state == "left")):
                if each.issuer is admin:
                    self._end(each)

    def _end(self, one):
        for each in (one, *(device for device in self.machines if device.peer is one)):
            each.state = "gone"
