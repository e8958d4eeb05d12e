"""Alarms about this node's own membership: its certificate ends soon, or it is no longer a member."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime

from smeg import messages as m
from smeg.core import Message
from smeg.documents.presence_reports import DAY
from smeg.errors import LocalError, Problem
from smeg.membership.roster import Verdict

WARNING = 30 * DAY
"""seconds before the end of a certificate from which on the user is warned."""
ENDING = "membership-ending"
"""The code of this warning."""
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


def problem_of(verdict: str, mesh: str) -> Problem | None:
    """The problem that a verdict on this node means for its user. None if there is nothing to do, or if the node was
    removed."""
    texts = _PROBLEMS.get(Verdict(verdict))
    if texts is None:
        return None
    code, message, hint = texts
    return Problem(code, message.format(mesh=mesh), hint.format(mesh=mesh))


class MembershipAlarms:
    """`mesh` is the id of the mesh, and `name` its name."""

    def __init__(self, mesh: str, name: str) -> None:
        self._mesh = mesh
        self._name = name
        self._verdict = self._reported_verdict = Verdict.MEMBER.value
        self._warning: Problem | None = None
        self.left = False
        """Whether the node has signed that it leaves, but was stopped before it had finished."""

    def set_verdict(self, verdict: str) -> None:
        """`verdict` is the value of a `Verdict`, which follows from the documents of the mesh."""
        self._verdict = verdict

    @property
    def removed(self) -> bool:
        return self._verdict == Verdict.REMOVED.value

    @property
    def warned(self) -> bool:
        """Whether the warning about the end of the certificate is shown."""
        return self._warning is not None

    def check_member(self) -> None:
        """Raise `LocalError` if this node is no longer a full member. Called before a node with a new token is told
        that it is already in the mesh."""
        if (problem := problem_of(self._verdict, self._name)) is not None:
            hint = f"run `smeg-cli leave-mesh {self._name}`, then join again with the new token"
            raise LocalError(problem.code, problem.message, hint)

    def why_removed(self) -> Problem | None:
        """Why this node was removed. None if it has left by itself."""
        if self.left:
            return None
        hint = "ask an admin of the mesh for a new token if this was a mistake"
        return Problem("evicted", f"an admin evicted this node from {self._name}", hint)

    def warn(self, expires: int, time_limited: bool, outdated: Collection[str], wall: int) -> list[Message]:
        """Warn the user in time if the certificate is about to end, because an admin's daemon should have renewed it
        long ago. Times are in seconds since 1970. `outdated` are members that run older releases."""
        # A node that is already out gets another message.
        ends = expires - wall < WARNING and self._verdict == Verdict.MEMBER.value
        problem = self._expiry_warning(expires, time_limited, outdated, expires <= wall) if ends else None
        before, self._warning = self._warning, problem
        if problem == before:
            return []
        return [m.Alarm(self._mesh, problem) if problem is not None else m.AlarmOver(self._mesh, ENDING)]

    def _expiry_warning(self, expires: int, time_limited: bool, outdated: Collection[str], over: bool) -> Problem:
        name, end = self._name, f"{'ended' if over else 'ends'} on {datetime.fromtimestamp(expires, UTC):%Y-%m-%d}"
        if time_limited:
            return Problem(ENDING, f"this node's membership of {name} {end}", _JOIN_AGAIN.format(mesh=name))
        message = f"no admin of {name} has renewed the certificate of this node, which {end}"
        admins = f"start smeg-node on an admin: `smeg-cli admin list {name}` shows them"
        if not outdated:
            return Problem(ENDING, f"{message}; members stay without, but nobody can join", admins)
        names = ", ".join(sorted(outdated)[:5]) + (f" and {len(outdated) - 5} more" if len(outdated) > 5 else "")
        message += f"; members stay without, but not for older versions, which run on {names}"
        return Problem(ENDING, message, f"upgrade smeg-node on {names}, or {admins}")

    def alarms(self) -> list[Message]:
        """Report each change of the verdict on this node once. Other nodes do not report it."""
        before, self._reported_verdict = self._reported_verdict, self._verdict
        if self._reported_verdict == before:
            return []
        over, problem = problem_of(before, self._name), problem_of(self._reported_verdict, self._name)
        ended: list[Message] = [m.AlarmOver(self._mesh, over.code)] if over is not None else []
        if problem is not None and self._warning is not None:
            self._warning = None
            ended.append(m.AlarmOver(self._mesh, ENDING))
        return [*ended, m.Alarm(self._mesh, problem)] if problem is not None else ended
