"""`smeg-cli rules`: says who may reach whom in a mesh."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from pathlib import Path
from tempfile import mkstemp
from typing import Any

import click

from smeg.cli.configuring import read_text
from smeg.cli.parameters import duration, mesh_argument
from smeg.cli.program import UNHEALTHY, report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import Cell, clean, print_labelled, rows_of, show_rows
from smeg.decoding import UNDECODED
from smeg.errors import LocalError

_EXAMPLE = """\
# Who may reach whom. `smeg-cli manual rules` explains everything.
# groups:
#   servers: tag:server
allow:
  - {from: all}
"""
"""The text to begin with in a mesh without rules. It allows as much."""
TRIAL = "Bring the former rules back after this time, such as 60s, unless you run `smeg-cli rules confirm`."
NO_RULES = "the mesh has no rules; everybody reaches everything"
_MAX_CHANGES = 20
"""changes that are listed."""


@click.group()
@shared_options
def rules() -> None:
    """Say who may reach whom in a mesh. Without rules, everybody reaches everything."""


@rules.command()
@mesh_argument
@click.argument("file", type=click.Path(allow_dash=True))
@with_settings
def check(settings: CliSettings, mesh: str, file: str) -> int:
    """Find mistakes in the rules in FILE, with their lines. Nothing is changed."""
    found = settings.ask("rules-check", {"mesh": mesh, "text": _read_rules(file)})
    settings.show(found, lambda _: _show_mistakes(file, found))
    if found["mistakes"]:
        return UNHEALTHY
    report("done", f"{file} has no mistakes")
    return 0


@rules.command()
@mesh_argument
@click.argument("file", type=click.Path(allow_dash=True))
@with_settings
def diff(settings: CliSettings, mesh: str, file: str) -> int:
    """Show what the rules in FILE would change, and for whom. Nothing is changed."""
    found = settings.ask("rules-check", {"mesh": mesh, "text": _read_rules(file)})
    settings.show(found, lambda _: _show_difference(file, found))
    return UNHEALTHY if found["mistakes"] else 0


@rules.command()
@mesh_argument
@click.argument("file", type=click.Path(allow_dash=True))
@click.option("--confirm", "trial", type=duration, metavar="DURATION", help=TRIAL)
@click.option("--replace", is_flag=True, help="Do so even if somebody else has changed the rules since.")
@click.option("--yes", is_flag=True, help="Do not ask, even if the rules allow nothing.")
@with_settings
def apply(settings: CliSettings, mesh: str, file: str, trial: int | None, replace: bool, yes: bool) -> int:
    """Let the rules in FILE count for all members. This needs an admin.

    It first shows what changes for whom, and names the members that cannot enforce rules.
    """
    return _apply(settings, mesh, file, _read_rules(file), trial, replace, yes)


def _apply(settings: CliSettings, mesh: str, name: str, text: str, trial: int | None, replace: bool, yes: bool) -> int:
    found = settings.ask("rules-check", {"mesh": mesh, "text": text})
    if found["mistakes"]:
        settings.show(found, lambda _: _show_mistakes(name, found))
        return UNHEALTHY
    if settings.machine_format is None:
        _show_mistakes(name, found)
        _show_changes(found)
    for row in found["unable"]:
        report("warning", f"{row['name']} cannot enforce rules: {row['problem']}")
    questions = [f"{each} is another machine than in the present rules" for each in found["moved"]]
    questions += ["these rules allow nothing"] if found["blocks_everything"] else []
    for question in questions if not yes else ():
        if not sys.stdin.isatty() or name == "-":
            raise LocalError("unconfirmed", question, "add --yes if that is meant")
        click.confirm(f"{question}. Is that meant?", abort=True, err=True)
    asked = {"mesh": mesh, "text": text, "replace": replace, **({"trial": trial} if trial else {})}
    settings.show(settings.ask("rules-apply", asked), _show_applied)
    return 0


def _show_applied(result: Mapping[str, Any]) -> None:
    version = result.get("version")
    if result.get("already"):
        report("done", f"the mesh has these rules already: version {version}")
        return
    report("done", f"version {version} of the rules counts now")
    if result.get("trial_until"):
        report("next", "run `smeg-cli rules confirm` in time, or the former rules come back")
    report("hint", "`smeg-cli rules status` shows who enforces it")


@rules.command()
@mesh_argument
@click.option("--confirm", "trial", type=duration, metavar="DURATION", help=TRIAL)
@with_settings
def edit(settings: CliSettings, mesh: str, trial: int | None) -> int:
    """Change the rules in your editor, and apply them. This needs an admin."""
    before = settings.ask("rules", {"mesh": mesh}).get("text") or _EXAMPLE
    descriptor, name = mkstemp(prefix="rules-", suffix=".yaml")
    with open(descriptor, "w", encoding="utf-8") as file:
        file.write(before)
    while True:
        click.edit(filename=name)
        text = _read_rules(name)
        if text == before:
            os.unlink(name)
            report("done", "nothing was changed")
            return 0
        try:
            status = _apply(settings, mesh, name, text, trial, replace=False, yes=False)
        except (LocalError, click.Abort):
            report("hint", f"your text is in {name}")
            raise
        if not status:
            os.unlink(name)
            return 0
        if not click.confirm("edit the text again?", default=True, err=True):
            report("hint", f"your text is in {name}")
            return status


@rules.command()
@mesh_argument
@with_settings
def confirm(settings: CliSettings, mesh: str) -> None:
    """Keep the rules that `apply --confirm` has put on trial."""
    show_done(settings, settings.ask("rules-confirm", {"mesh": mesh}), "the rules stay")


@rules.command()
@mesh_argument
@with_settings
def undo(settings: CliSettings, mesh: str) -> None:
    """End a trial at once, and bring the former rules back."""
    show_done(settings, settings.ask("rules-undo", {"mesh": mesh}), "the former rules are back")


@rules.command()
@mesh_argument
@with_settings
def remove(settings: CliSettings, mesh: str) -> None:
    """Remove all rules, so that everybody reaches everything again."""
    answer = settings.ask("rules-remove", {"mesh": mesh})
    show_done(settings, answer, NO_RULES)


@rules.command()
@mesh_argument
@with_settings
def show(settings: CliSettings, mesh: str) -> None:
    """Print the rules, in the form that `apply` reads."""
    found = settings.ask("rules", {"mesh": mesh})
    text = found["text"]
    settings.show({"version": found["version"], "text": text}, lambda _: _show_text(text))


def _show_text(text: str | None) -> None:
    if text is None:
        report("note", NO_RULES)
    else:
        # Other programs get the text as it was written, so that `apply` reads the same.
        click.echo("\n".join(map(clean, text.splitlines())) if sys.stdout.isatty() else text.rstrip("\n"))


@rules.command()
@mesh_argument
@with_settings
def status(settings: CliSettings, mesh: str) -> int:
    """Show which members enforce the newest rules."""
    found = settings.ask("rules", {"mesh": mesh})
    settings.show(found, _show_status)
    late = any(row["state"] in ("not yet", "cannot") for row in found["members"])
    return UNHEALTHY if found["text"] is not None and late else 0


def _show_status(found: Mapping[str, Any]) -> None:
    if found["text"] is None:
        print_labelled("note", NO_RULES, "yellow")
        return
    rows = rows_of(found, "members")
    enforcing = sum(row["state"] == "enforced" for row in rows)
    print_labelled(
        "done",
        f"{enforcing} of {len(rows)} members enforce version {found['version']}, signed by {found['by']}",
        "green",
    )
    if found["trial_until"]:
        print_labelled(
            "next", "these rules are on trial; run `smeg-cli rules confirm` to keep them, or `rules undo`", "cyan"
        )
    for name in found["lost_by"]:
        print_labelled(
            "note", f"{name} signed version {found['version']} at the same time; those rules do not count", "yellow"
        )
    for name in found["gone"]:
        print_labelled(
            "note", f"the rules name {name}, which has left; a new member with this name has no rights", "yellow"
        )
    for sentence in found["unproven"]:
        print_labelled("note", sentence, "yellow")
    columns: dict[str, Cell] = {"NAME": "name", "STATE": "state", "VERSION": "version", "PROBLEM": "problem"}
    if late := [row for row in rows if row["state"] != "enforced"]:
        show_rows(late, columns, ("PROBLEM",))


def _show_mistakes(file: str, found: Mapping[str, Any]) -> None:
    for key, label, colour in (("mistakes", "problem", "red"), ("warnings", "warning", "yellow")):
        for row in found[key]:
            print_labelled(label, f"{Path(file).name}:{row['line']}: {row['message']}", colour)


def _read_rules(file: str) -> str:
    """Bytes that are not UTF-8 are replaced. They do no harm in comments, and are reported elsewhere."""
    try:
        return UNDECODED.sub("\N{REPLACEMENT CHARACTER}", read_text(file))
    except LocalError as error:
        hint = "name a file with rules, or - for standard input"
        raise LocalError(error.problem.code, error.problem.message, hint) from None


def _show_difference(file: str, found: Mapping[str, Any]) -> None:
    _show_mistakes(file, found)
    if not found["mistakes"]:
        _show_changes(found)


def _show_changes(found: Mapping[str, Any]) -> None:
    changes = found["changes"]
    for row in changes[:_MAX_CHANGES]:
        verb, colour = ("gain", "green") if row["gained"] else ("lose", "red")
        text = f"{verb}  {row['from']}: {row['services']} on {row['to']}"
        click.echo(click.style(clean(text), fg=colour))
    if len(changes) > _MAX_CHANGES:
        click.echo(f"and {len(changes) - _MAX_CHANGES} other changes")
    if not changes:
        click.echo("nothing changes for anybody")


def show_allowed(result: Mapping[str, Any]) -> None:
    """Print whether the rules allow a connection, and why."""
    pair, reached = f"{result['from']} to {result['to']}", f"{result['from']} reaches {result['services']} there"
    if not result["version"]:
        print_labelled("allowed", f"{pair}, because {result['mesh']} has no rules", "green")
    elif result["allowed"]:
        print_labelled("allowed", f"{pair}, by line {result['line']} of the rules: {clean(result['rule'])}", "green")
        print_labelled("note", reached, "cyan")
    else:
        print_labelled("refused", f"{pair}, because no rule allows it", "red")
        print_labelled("note", reached, "cyan")
