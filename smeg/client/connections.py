"""Reads a member's connection log page by page, and has this node's daemon name and judge its rows.

A member that records nothing is an error, and never an empty list.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, TypedDict

from smeg.client.member_reports import find_member
from smeg.client.questions import ask_each, ask_member
from smeg.commands.connections import (
    CONNECTION_SOURCE,
    CONNECTIONS,
    JUDGE_CONNECTIONS,
    PAGE_ROWS,
    ConnectionRow,
    JudgeRequest,
    LoggedRow,
    LogRequest,
)
from smeg.commands.declaration import Ask
from smeg.commands.questions import OUTCOME_OF_ERROR
from smeg.commands.values import NodeName
from smeg.errors import Problem, RemoteError, SmegError
from smeg.util.notation import first_few, short_duration

MAX_PAGES = 300
"""More than a full log has."""
MAX_CHECKED_MEMBERS = 100
_ROWS_PER_JUDGEMENT = 2000
"""Bounds the size of a request, and the time for which it occupies the Control actor."""
_MAX_COVERAGE_SECONDS = 7 * 24 * 3600
_NOT_RECORDED = {
    "off": ("its configuration has `connectionLog: false`", "remove that there, and run `smeg-cli reload`"),
    "userspace": ("it has no network interface of the mesh", ""),
    "no-nftables": ("it lacks nftables", "install nftables there"),
    "starting": ("its daemon is still starting", "try again in a moment"),
    "failed": ("it cannot load or read its nftables table", "see the log of smeg-node there"),
}


class Connections(TypedDict):
    covers: int
    """For how many seconds the member has been recording, at most a week."""
    incomplete: list[str]
    """The sources that have tried too many destinations or ports, so that some of their rows are missing."""
    connections: list[ConnectionRow]


class UncheckedMember(NodeName):
    reason: str
    """`offline`, `too-old`, `refused`, `unanswered`, `too-many`, or the code of an error, such as `not-recorded`."""


class Breakage(TypedDict):
    would_break: list[ConnectionRow]
    may_break: list[ConnectionRow]
    not_checked: list[UncheckedMember]
    incomplete: list[str]
    covers: int | None
    """The shortest coverage among the checked members. None if there are none."""


class Remark(TypedDict):
    label: Literal["would break", "may break", "not checked", "note", "warning"]
    text: str


def connections_of(ask: Ask, mesh: str, node: str = "", source: str = "", denied: bool = False) -> Connections:
    """Who has connected to a member, by default to this node. Raises `SmegError`."""
    if node:
        find_member(ask, mesh, node)  # Its error tells a device from an unknown name.
    request = LogRequest(mesh=mesh, denied=denied)
    if source:
        request["sources"] = ask(CONNECTION_SOURCE({"mesh": mesh, "source": source}))["networks"]
    return _read_and_judge(ask, node, request)


def breakage(ask: Ask, mesh: str, text: str, members: Sequence[NodeName], rebind: Sequence[str] = ()) -> Breakage:
    """The logged connections to these members that the rules in `text` would break."""

    def check(node: str) -> Connections | Problem:
        try:
            return _read_and_judge(ask, node, {"mesh": mesh}, text, rebind)
        except SmegError as error:
            return error.problem

    answers = dict(ask_each((each["node"] for each in members[:MAX_CHECKED_MEMBERS]), check))
    logs: list[Connections] = []
    unchecked: list[UncheckedMember] = []
    for member in members:
        answer = answers.get(member["node"], Problem("too-many", ""))
        if isinstance(answer, Problem):
            unchecked.append({**member, "reason": OUTCOME_OF_ERROR.get(answer.code, answer.code)})
        else:
            logs.append(answer)

    rows = _merged(row for log in logs for row in log["connections"])
    return {
        "would_break": [row for row in rows if row["result"] == "allowed"],
        "may_break": [row for row in rows if row["result"] != "allowed"],
        "not_checked": unchecked,
        "incomplete": sorted({name for log in logs for name in log["incomplete"]}),
        "covers": min((log["covers"] for log in logs), default=None),
    }


def breakage_remarks(result: Breakage) -> Iterator[Remark]:
    """The result in words."""
    for row in result["would_break"]:
        yield Remark(label="would break", text=_last_use(row))
    for row in result["may_break"]:
        yield Remark(label="may break", text=_last_use(row))

    names_by_reason: defaultdict[str, list[str]] = defaultdict(list)
    for member in result["not_checked"]:
        names_by_reason[member["reason"]].append(member["name"])
    for reason, names in names_by_reason.items():
        yield Remark(label="not checked", text=f"{first_few(names)} ({reason})")
    if result["covers"] is not None:
        yield Remark(label="note", text=f"the check of real connections covers {short_duration(result['covers'])}")
    if result["incomplete"]:
        yield Remark(label="warning", text=missing_rows_warning(result["incomplete"]))


def missing_rows_warning(sources: Iterable[str]) -> str:
    return f"rows are missing for {first_few(sources)}, because of too many different connections"


def _last_use(row: ConnectionRow) -> str:
    connection = f"{row['from']} to {row['to']} {row['port']}".rstrip()
    return f"{connection}, last used {short_duration(row['age'])} ago"


def _read_and_judge(
    ask: Ask, node: str, request: LogRequest, proposed: str | None = None, rebind: Sequence[str] = ()
) -> Connections:
    rows, lossy_sources, covers = _read(ask, node, request)
    judge = JudgeRequest(mesh=request["mesh"], rows=[], incomplete=lossy_sources)
    if node:
        judge["node"] = node
    if proposed is not None:
        judge["text"] = proposed
    if rebind:
        judge["rebind"] = list(rebind)

    starts = range(0, max(len(rows), 1), _ROWS_PER_JUDGEMENT)
    parts = [ask(JUDGE_CONNECTIONS({**judge, "rows": rows[at : at + _ROWS_PER_JUDGEMENT]})) for at in starts]
    return {
        "covers": min(max(covers, 0), _MAX_COVERAGE_SECONDS),
        "incomplete": parts[0]["incomplete"],
        "connections": _merged(row for part in parts for row in part["connections"]),
    }


def _read(ask: Ask, node: str, request: LogRequest) -> tuple[list[LoggedRow], list[str], int]:
    """The rows of all pages, the sources that have lost rows, and the coverage."""
    name = node or "this machine"
    rows: list[LoggedRow] = []
    for _ in range(MAX_PAGES):
        page = ask_member(ask, node, CONNECTIONS({**request, "skip": len(rows)})).require()
        if page["not_recorded"]:
            reason, hint = _NOT_RECORDED[page["not_recorded"]]
            raise RemoteError("not-recorded", f"connections to {name} are not recorded: {reason}", hint)
        rows += page["rows"]
        if not page["more"]:
            return rows, page["incomplete"], page["covers"]
        if len(page["rows"]) != PAGE_ROWS:
            break
    raise RemoteError("bad-reply", f"the connection log of {name} is malformed", "run the command there")


def _merged(rows: Iterable[ConnectionRow]) -> list[ConnectionRow]:
    """One row for the IPv4 and IPv6 addresses of the same machines, with the younger age. Sorted by name and port."""
    newest: dict[tuple[str, str, int, str, str], ConnectionRow] = {}
    for row in sorted(rows, key=lambda row: row["age"]):
        number, _, protocol = row["port"].partition("/")
        newest.setdefault((row["from"], row["to"], int(number or 0), protocol, row["result"]), row)
    return [newest[key] for key in sorted(newest)]
