"""Alarms about this node's own membership: its certificate ends soon, or it is no longer a member."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime

from smeg import messages as m
from smeg.core import Message
from smeg.documents.presence_reports import DAY
from smeg.errors import LocalError, Problem
from smeg.local.context import Behaviour, MeshContext
from smeg.membership.roster import Verdict
from smeg.schedule import Schedule

WARNING_PERIOD = 30 * DAY
"""In seconds. The user is warned if the certificate ends within this time, because an admin should have renewed it."""
ENDING = "membership-ending"
"""The code of this warning."""
CHECK_INTERVAL = 600.0
"""Seconds between two checks of the certificate."""
_JOIN_AGAIN = "ask an admin for a new token, then `smeg-cli leave-mesh {mesh}` and `smeg-cli join-mesh`"
_PROBLEMS = {
    Verdict.EXPIRED: (
        "membership-expired",
        "this node's membership of {mesh} has ended: it had a limit, or no other member saw this node for a year",
        _JOIN_AGAIN,
    ),
    Verdict.ORPHANED: (
        "membership-orphaned",
        "this node is no longer in {mesh}: its token had expired, or the member that admitted it, or one with the same "
        "token, was evicted",
        _JOIN_AGAIN,
    ),
    Verdict.USURPING: (
        "membership-usurping",
        "another member of {mesh} has proven that it holds the keys of this node",
        "if this host was copied from another, remove its stateDir, start smeg-node again, and join with a new token",
    ),
    Verdict.QUARANTINED: (
        "membership-quarantined",
        "the token that this node joined {mesh} with was used too often, so all its users must wait for an admin",
        "ask an admin to evict the extra nodes",
    ),
}


def problem_of(verdict: Verdict, mesh: str) -> Problem | None:
    """The problem that a verdict on this node means for its user. None if there is nothing to do, or if the node was
    removed."""
    texts = _PROBLEMS.get(verdict)
    if texts is None:
        return None
    code, message, hint = texts
    return Problem(code, message.format(mesh=mesh), hint.format(mesh=mesh))


def expiry_warning(mesh: str, expires: int, wall: int, *, time_limited: bool, outdated: Collection[str]) -> Problem:
    """Times are in seconds since 1970. `outdated` are the names of members that run releases 1 and 2."""
    end = f"{'ended' if expires <= wall else 'ends'} on {datetime.fromtimestamp(expires, UTC):%Y-%m-%d}"
    if time_limited:
        return Problem(ENDING, f"this node's membership of {mesh} {end}", _JOIN_AGAIN.format(mesh=mesh))
    message = f"no admin of {mesh} has renewed the certificate of this node, which {end}"
    admins = f"start smeg-node on an admin: `smeg-cli admin list {mesh}` shows them"
    if not outdated:
        return Problem(ENDING, f"{message}; members stay without, but nobody can join", admins)
    names = ", ".join(sorted(outdated)[:5]) + (f" and {len(outdated) - 5} more" if len(outdated) > 5 else "")
    message += f"; members stay without, but not for older versions, which run on {names}"
    return Problem(ENDING, message, f"upgrade smeg-node on {names}, or {admins}")


class MembershipAlarms(Behaviour):
    def __init__(self, context: MeshContext) -> None:
        self._context = context
        self._name = context.directory.mesh_name
        self._verdict = Verdict.MEMBER
        """This node's membership, according to the documents of the mesh."""
        self._warning: Problem | None = None
        self._check_at: float | None = None
        self.has_left = False
        """Whether the node has signed that it leaves, but was stopped before it had finished."""

    def update(self, message: Message, now: float) -> None:
        if isinstance(message, m.MembersChanged):
            self._verdict = Verdict(message.own_verdict)
        if isinstance(message, m.MembersChanged | m.AuthorityChanged | m.DateChanged):
            self._check_at = now

    @property
    def removed(self) -> bool:
        return self._verdict in (Verdict.REMOVED, Verdict.ENDED)

    def check_member(self) -> None:
        """Raise `LocalError` if this node is no longer a full member. It has to leave before it can use a new token."""
        if (problem := problem_of(self._verdict, self._name)) is not None:
            hint = f"run `smeg-cli leave-mesh {self._name}`, then join again with the new token"
            raise LocalError(problem.code, problem.message, hint)

    def why_removed(self) -> Problem | None:
        """Why this node was removed. None if it has left by itself."""
        if self.has_left:
            return None
        if self._verdict is Verdict.ENDED:
            message = f"this node was an ephemeral member of {self._name}, and was away for too long"
            return Problem("membership-ended", message, "join again with a token; with `tokenFile` that is automatic")
        hint = "ask an admin of the mesh for a new token if this was a mistake"
        return Problem("evicted", f"an admin evicted this node from {self._name}", hint)

    def act(self, schedule: Schedule) -> list[Message]:
        """Warn the user if the certificate is about to end. The warning is over as soon as it is renewed."""
        certified, wall = self._context.publishing.certified, self._context.wall()
        # A node that is already out has another alarm.
        if certified.expires - wall >= WARNING_PERIOD or self._verdict is not Verdict.MEMBER:
            self._warning = None
        elif schedule.is_due(self._check_at):
            self._check_at = schedule.now + CHECK_INTERVAL
            directory = self._context.directory
            time_limited = directory.is_time_limited(certified)
            self._warning = self._admin_warning(wall) or expiry_warning(
                self._name, certified.expires, wall, time_limited=time_limited, outdated=directory.outdated()
            )
        return []

    def _admin_warning(self, wall: int) -> Problem | None:
        """A warning if no admin can renew certificates, because the admins' own certificates end, too."""
        last = max((admin.grant.expires for admin in self._context.directory.admins), default=None)
        if last is None or last - wall >= WARNING_PERIOD:
            return None
        end = f"{'ended' if last <= wall else 'ends'} on {datetime.fromtimestamp(last, UTC):%Y-%m-%d}"
        message = f"the certificate of the last admin of {self._name} {end}; members stay, but nobody can join then"
        return Problem(ENDING, message, "only the root key can renew it: run `smeg-cli root use FILE` on an admin")

    def problems(self) -> list[Problem]:
        return [each for each in (problem_of(self._verdict, self._name), self._warning) if each is not None]
