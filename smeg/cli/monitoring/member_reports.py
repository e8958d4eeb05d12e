"""Implements `status --on`, `status --all` and `why --on`, which show what other members report."""

import sys
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence

import click

from smeg.cli.output import print_labelled, print_message, sanitise, show_fields
from smeg.cli.parameters import only_mesh
from smeg.cli.program import UNHEALTHY
from smeg.cli.settings import CliSettings
from smeg.client.member_reports import MemberPath, MemberReport, MemberReports, find_member
from smeg.client.questions import ask_each
from smeg.commands.members import MemberRow
from smeg.errors import LocalError, RemoteError, SmegError

_ERASE_LINE = "\r\x1b[K"


def status_of_member(settings: CliSettings, mesh: str | None, node: str) -> int:
    found_in, member = find_member(settings.ask, mesh, node)
    report = MemberReports(settings.ask, found_in["id"]).require(member)
    settings.show(report, lambda _: _show_report(report, found_in["name"]))
    return 0 if report["healthy"] else UNHEALTHY


def _show_report(report: MemberReport, mesh: str) -> None:
    show_fields([("state", _state(report)), ("name", report["name"]), ("mesh", mesh), ("exit", _exits(report))])
    problems = report["problems"] or []
    for label, rows, colour in (("problem", problems, "red"), ("note", report["notes"] or [], "yellow")):
        for row in rows:
            print_labelled(label, f"{row['message']} [{row['code']}]", colour)
    if problems:
        print_labelled("hint", problems[0]["hint"], "cyan")


def status_of_all(settings: CliSettings, mesh: str | None, tags: Collection[str]) -> int:
    source = MemberReports(settings.ask, mesh or only_mesh(settings))
    members = source.members_with(tags)
    width = max(len("NAME"), *(len(sanitise(row["name"])) for row in members.values()))

    def print_row(name: str, state: str, exits: str, problems: str) -> None:
        if settings.machine_format is None:
            click.echo(f"{sanitise(name):{width}}  {state:11}  {sanitise(exits):{width}}  {problems}")

    reports: list[MemberReport] = []
    for report in _with_progress(source, members):
        if not reports:
            print_row("NAME", "STATE", "EXIT", "PROBLEMS")
        codes = " ".join(row["code"] for row in report["problems"] or ())
        print_row(report["name"], _state(report), _exits(report), codes or "-")
        reports.append(report)

    reports.sort(key=lambda report: (report["name"], report["node"]))
    settings.show({"members": reports}, lambda _: _show_summary(reports))
    return UNHEALTHY if any(each["problems"] or each["answer"] == "unanswered" for each in reports) else 0


def _with_progress(source: MemberReports, members: Mapping[str, MemberRow]) -> Iterator[MemberReport]:
    """The reports as they arrive. A terminal shows their count while the next one is awaited."""

    def show(text: str) -> None:
        if sys.stderr.isatty():
            click.echo(_ERASE_LINE + text, nl=False, err=True)

    try:
        show(f"asking {len(members)} members")
        for count, report in enumerate(_reports(source, members), 1):
            show("")
            yield report
            show(f"asked {count} of {len(members)} members")
    finally:
        show("")


def _reports(source: MemberReports, members: Mapping[str, MemberRow]) -> Iterator[MemberReport]:
    """This node comes last. It answers without an admin key, so its row would precede the error of a non-admin."""
    others = [node for node, row in members.items() if not row["self"]]
    for _, report in ask_each(others, lambda node: source.of(members[node])):
        yield report
    yield from (source.of(row) for row in members.values() if row["self"])


def _show_summary(reports: Sequence[MemberReport]) -> None:
    click.echo()
    meanings = {row["code"]: row["message"] for report in reports for row in report["problems"] or ()}
    for code, meaning in meanings.items():
        print_labelled(code, meaning, "red")
    counts = Counter(map(_state, reports))
    print_message(", ".join(f"{count} {state}" for state, count in counts.most_common()))


def _state(report: MemberReport) -> str:
    if report["answer"] != "answered":
        return report["answer"]
    return "healthy" if report["healthy"] else "not healthy"


def _exits(report: MemberReport) -> str:
    if report["exit"] is None:
        return "-"
    return ",".join(report["exit"]["used"]) or "none"


def path_of_member(settings: CliSettings, node: str, destination: str) -> None:
    mesh, member = find_member(settings.ask, None, node)
    try:
        _, target = find_member(settings.ask, mesh["id"], destination)
    except SmegError as error:
        if error.problem.code != "unknown-node":
            raise
        hint = f"--on shows only paths to members; for others, run `smeg-cli why` on {member['name']}"
        raise LocalError("unknown-node", error.problem.message, hint) from None
    path = MemberReports(settings.ask, mesh["id"]).require(member, target)["path"]
    if path is None:
        raise RemoteError("unknown-node", f"{member['name']} does not know {target['name']} yet", "try again shortly")
    settings.show(path, lambda _: _show_path(member["name"], path))


def _show_path(source: str, path: MemberPath) -> None:
    round_trip = path["round_trip_ms"]
    fields = {
        "from": source,
        "to": path["to"]["name"],
        "path": f"{path['path']} {path['relay']}".strip(),
        "reason": path["reason"],
        "rtt": "" if round_trip is None else f"{round_trip:.4g} ms",
        "loss": "" if path["loss"] is None else f"{100 * path['loss']:.3g}%",
    }
    show_fields((label, value) for label, value in fields.items() if value)
