"""Asks members for their reports, and puts them into words, for `status --on`, `status --all`, `why --on` and the API.

A member can send any string. So each one is only looked up, in this machine's catalogue or list of members.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import islice
from typing import TypedDict

from smeg.client.questions import ask_each, ask_member
from smeg.commands.declaration import Ask, Call
from smeg.commands.details import SHOW
from smeg.commands.member_report import MEMBER_REPORT, Report, ReportedPath
from smeg.commands.members import MEMBERS, MemberRow, PathKind
from smeg.commands.questions import Outcome
from smeg.commands.values import MeshName, NodeName, ProblemRow
from smeg.documents.addresses import NODE_ID
from smeg.errors import LocalError, SmegError, suppress_codes
from smeg.problems.catalogue import KINDS
from smeg.util.dns_labels import label_or_text

MAX_EXITS = 16
REASONS = {
    "own-is-client": "{source} is a client, and has no direct tunnel; hole punching runs only while there is traffic",
    "member-is-client": "{to} is a client, and has no direct tunnel; hole punching runs only while there is traffic",
    "no-direct-answer": "WireGuard gets no direct answer from {to}",
    "no-answer-by-udp": "UDP packets got no answer",
    "udp-mtu-low": "the path MTU for UDP is too small",
    "next-hop-silent": "WireGuard gets no answer from {to}, or from the relay to it",
    "silent-through-relay": "WireGuard gets no answer from {to} through its relay",
    "dead": "{source} sees {to} as offline",
    "no-relay": "{source} reaches no peer that could relay",
    "no-tunnels": "{source} or {to} has given up the tunnel, because it cannot enforce access rules",
    "": "",
}
_AFTER_FAILED_ATTEMPT = {
    "own-is-client": "{source} is a client, and an attempt at a direct tunnel failed",
    "member-is-client": "{to} is a client, and an attempt at a direct tunnel failed",
}
_UNKNOWN = "something that this version of smegmesh does not know"


class UsedExits(TypedDict):
    used: list[str]
    """The names of this mesh's exit nodes that the member uses."""


class MemberPath(TypedDict):
    to: NodeName
    path: PathKind
    """How the packets of the asked member get there."""
    relay: str
    """The name of the relay, or empty."""
    reason: str
    """Why the path is not direct, or empty."""
    round_trip_ms: float | None
    """The round-trip time in milliseconds. It is measured only while there is traffic."""
    loss: float | None
    """The fraction of packets that is lost. It is measured only while there is traffic."""


class MemberReport(NodeName):
    answer: Outcome
    """Unless it is `answered`, the other fields are null."""
    healthy: bool | None
    """Whether the member has no problem. All that the admins of this mesh may not see are one `hidden-problem`."""
    problems: list[ProblemRow] | None
    notes: list[ProblemRow] | None
    exit: UsedExits | None
    path: MemberPath | None
    """The path that was asked for. It is null if the member does not know the destination."""


def find_member(ask: Ask, mesh: str | None, name: str) -> tuple[MeshName, MemberRow]:
    """Without a `mesh`, the first one that has this name. Raises `SmegError`."""
    if not name:  # To `show`, that means this node.
        raise LocalError("bad-argument", "the name of the member is empty", "`smeg-cli members` lists them")
    details = ask(SHOW({"mesh": mesh, "name": name}))
    if details["member"] is None:
        raise LocalError("unknown-node", f"{name} is no member", "if it is a device, ask its peer")
    return details["mesh"], details["member"]


class MemberReports:
    """The reports of the members of one mesh. The methods raise `SmegError` if this node cannot ask."""

    def __init__(self, ask: Ask, mesh: str) -> None:
        self._ask = ask
        self._mesh = mesh
        self._names: dict[str, str] = {}
        """By node id."""

    def members_with(self, tags: Collection[str]) -> dict[str, MemberRow]:
        """The members that have all of these tags, by id."""
        wanted = set(map(label_or_text, tags))
        members = self._ask(MEMBERS({"mesh": self._mesh}))["members"]
        self._names = {row["node"]: row["name"] for row in members}
        found = {row["node"]: row for row in members if wanted.issubset(row["tags"])}
        if not found:
            raise LocalError("unknown-node", "no member matches", "`smeg-cli members` shows the tags")
        return found

    def of_each(self, members: Mapping[str, MemberRow]) -> Iterator[MemberReport]:
        """The reports as they arrive. `members` is by id. Those that need no admin key come last, so that no report
        precedes the error of a non-admin."""
        others = {node: row for node, row in members.items() if not row["self"]}
        may_answer = {node: row for node, row in others.items() if row["presence"] != "offline"}
        # If all are offline, one question still finds out whether this node may ask.
        asked = may_answer or dict(islice(others.items(), 1))
        for _, report in ask_each(asked, lambda node: self.of(asked[node])):
            yield report
        yield from (_missing(row, "offline") for node, row in others.items() if node not in asked)
        yield from (self.of(row) for row in members.values() if row["self"])

    def of(self, member: MemberRow, path_to: MemberRow | None = None) -> MemberReport:
        """A missing answer is a report that says why."""
        try:
            answer = ask_member(self._ask, _addressee(member), self._question(path_to))
        except SmegError as error:
            if error.problem.code != "unknown-node":
                raise
            return _missing(member, "offline")  # It has left while the others were asked.
        if answer.result is None:
            return _missing(member, answer.outcome)
        return self._worded(member, answer.result, path_to)

    def require(self, member: MemberRow, path_to: MemberRow | None = None) -> MemberReport:
        """A missing answer is an error."""
        answer = ask_member(self._ask, _addressee(member), self._question(path_to))
        return self._worded(member, answer.require(), path_to)

    def _question(self, path_to: MemberRow | None) -> Call[Report]:
        return MEMBER_REPORT({"mesh": self._mesh, "path_to": path_to["node"] if path_to else None})

    def _worded(self, member: MemberRow, report: Report, path_to: MemberRow | None) -> MemberReport:
        name = member["name"]
        return {
            "node": member["node"],
            "name": name,
            "answer": "answered",
            "healthy": not report["problems"],
            "problems": _problem_rows(report["problems"], name),
            "notes": _problem_rows(report["notes"], name),
            "exit": {"used": sorted(map(self._name_of, report["exits"][:MAX_EXITS]))},
            "path": self._worded_path(name, path_to, report["path"]) if path_to and report["path"] else None,
        }

    def _worded_path(self, source: str, to: MemberRow, path: ReportedPath) -> MemberPath:
        reasons = REASONS | _AFTER_FAILED_ATTEMPT if path.get("attempt_failed") else REASONS
        return {
            "to": {"node": to["node"], "name": to["name"]},
            "path": path["path"],
            "relay": self._name_of(path["relay"]) if path["relay"] else "",
            "reason": reasons.get(path["reason"], _UNKNOWN).format(source=source, to=to["name"]),
            "round_trip_ms": path["round_trip_ms"],
            "loss": path["loss"],
        }

    def _name_of(self, node: str) -> str:
        if node not in self._names:
            self._names[node] = self._look_up(node)
        return self._names[node]

    def _look_up(self, node: str) -> str:
        """One member's row costs far less than the list of all."""
        if NODE_ID.match(node):
            with suppress_codes("unknown-node"):
                return find_member(self._ask, self._mesh, node)[1]["name"]
        return "(unknown)"


def _addressee(member: MemberRow) -> str:
    """This node is asked locally, which needs no admin key."""
    return "" if member["self"] else member["node"]


def _missing(member: MemberRow, outcome: Outcome) -> MemberReport:
    return {
        "node": member["node"], "name": member["name"], "answer": outcome,
        "healthy": None, "problems": None, "notes": None, "exit": None, "path": None,
    }  # fmt: skip


def _problem_rows(codes: Iterable[str], name: str) -> list[ProblemRow]:
    meanings = {}
    for code in codes:
        if code in KINDS:
            meanings[code] = KINDS[code].meaning
        else:
            meanings["other"] = f"The member reports {_UNKNOWN}."
    hint = f"`smeg-cli status` on {name} shows the details and the remedy"
    return [{"code": code, "message": meaning, "hint": hint} for code, meaning in meanings.items()]
