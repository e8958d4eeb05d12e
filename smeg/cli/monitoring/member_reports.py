"""Implements `status --on`, `status --all` and `why --on`, which show what other members report."""

import sys
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence

import click

from smeg.cli.output import print_labelled, print_message, sanitise, show_fields
from smeg.cli.parameters import only_mesh
from smeg.cli.program import UNHEALTHY
from smeg.cli.settings import CliSettings
from smeg.client.member_reports import MemberReport, MemberReports, find_member
from smeg.client.member_verdicts import MemberVerdict
from smeg.commands.members import MemberRow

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
        for count, report in enumerate(source.of_each(members), 1):
            show("")
            yield report
            show(f"asked {count} of {len(members)} members")
    finally:
        show("")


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


def show_member_path(result: MemberVerdict) -> None:
    if "path" not in result:
        return
    round_trip = result["round_trip_ms"]
    fields = {
        "from": result["access"]["from"],
        "to": result["to"]["name"],
        "path": f"{result['path']} {result['relay']}".strip(),
        "reason": result["reason"],
        "rtt": "" if round_trip is None else f"{round_trip:.4g} ms",
        "loss": "" if result["loss"] is None else f"{100 * result['loss']:.3g}%",
    }
    click.echo()
    show_fields((label, value) for label, value in fields.items() if value)
