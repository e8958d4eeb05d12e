"""Implements `smeg-cli setup`, which keeps a mesh's rules, services and DNS records in one file."""

import sys
from functools import partial

import click

from smeg.cli.access.reviewed_files import (
    NO_MESH,
    file_argument,
    optional_mesh_argument,
    read_file,
    rebind_option,
    report_valid,
    show_diagnostics,
)
from smeg.cli.access.rules_preview import own_connection, show_access, warn_of_unable_members
from smeg.cli.interrupts import signals_as_interrupts
from smeg.cli.output import coloured, confirm, sanitise
from smeg.cli.parameters import mesh_argument, offline_option
from smeg.cli.program import UNHEALTHY, report, report_with_hint, shared_options, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.setup.applying import AppliedSetup, apply_setup, check_can_apply, check_is_harmless
from smeg.client.setup.preview import SetupChange, SetupDiff, check_without_mesh, preview_setup, subject
from smeg.client.setup.writing import show_setup
from smeg.errors import LocalError, suppress_codes

_COLOURS = {"add": "green", "change": "yellow", "remove": "red"}
_PAST_TENSES = {"add": "added", "change": "changed", "remove": "removed"}


@click.group()
@shared_options
def setup() -> None:
    """Keep the rules, services and DNS records in one file.

    Begin with `smeg-cli setup show > mesh.yaml`. `smeg-cli manual git` explains the file.
    """


@setup.command()
@mesh_argument
@with_settings
def show(settings: CliSettings, mesh: str) -> None:
    """Print the rules, services, DNS records and split DNS as YAML."""
    text = show_setup(settings.ask, mesh)["text"]
    settings.show_text("text", "\n".join(map(sanitise, text.split("\n"))) if sys.stdout.isatty() else text)


@setup.command()
@optional_mesh_argument
@file_argument
@rebind_option
@with_settings
def check(settings: CliSettings, mesh: str, file: str, rebind: tuple[str, ...]) -> int:
    """Validate FILE. This also works without a daemon or a mesh.

    The exit status is 3 if FILE has errors.
    """
    text = read_file(file, "a set-up")
    in_mesh = None
    if mesh != NO_MESH:
        with suppress_codes("no-permission"):  # A user who may only view still gets the other checks.
            in_mesh = preview_setup(settings.ask, mesh, text, rebind, {}, offline=True).diff
    result = in_mesh or check_without_mesh(text)
    settings.show(result, lambda _: show_diagnostics(file, result["mistakes"], result["warnings"]))
    if result["mistakes"]:
        return UNHEALTHY
    report_valid(file, mesh if in_mesh else NO_MESH)
    return 0


@setup.command()
@mesh_argument
@file_argument
@click.option("--exit-code", is_flag=True, help="Exit with 3 if the mesh differs from FILE.")
@rebind_option
@with_settings
def diff(settings: CliSettings, mesh: str, file: str, exit_code: bool, rebind: tuple[str, ...]) -> int:
    """Preview what FILE would change, and who would gain or lose access."""
    result = preview_setup(settings.ask, mesh, read_file(file, "a set-up"), rebind, own_connection(), offline=True).diff
    settings.show(result, partial(_show_diff, file))
    if settings.machine_format is None:
        for each in (*result["conflicts"], *result["risks"]):
            report("warning", each)
    has_drift = exit_code and result["changes"]
    return UNHEALTHY if result["mistakes"] or has_drift else 0


@setup.command()
@mesh_argument
@file_argument
@click.option("--replace", is_flag=True, help="Overwrite the later changes of other admins.")
@click.option("--yes", is_flag=True, help="Do not ask, even if something is removed or machines lose access.")
@rebind_option
@offline_option
@with_settings
def apply(
    settings: CliSettings, mesh: str, file: str, replace: bool, yes: bool, rebind: tuple[str, ...], offline: bool
) -> int:
    """Check all of FILE, and then apply it. Run this on an admin.

    A section that FILE leaves out stays untouched. The exit status is 3 if FILE has errors, or if an online member
    does not enforce its rules.
    """
    text = read_file(file, "a set-up")
    look = partial(preview_setup, settings.ask, mesh, text, rebind, own_connection(), offline=offline)
    preview = look()
    result = preview.diff
    is_for_human = settings.machine_format is None
    if result["mistakes"] or is_for_human:
        settings.show(result, partial(_show_diff, file))
    if result["mistakes"]:
        return UNHEALTHY
    check_can_apply(result, replace=replace)

    may_ask = settings.can_ask and file != "-" and not yes
    takes_access = any(not row["gained"] for row in result["access"])
    if may_ask and (result["risks"] or takes_access):
        for risk in result["risks"]:
            report("warning", risk)
        confirm("Apply this set-up?", abort=True)
        if look().plan != preview.plan:
            raise LocalError("rules-changed", "nothing was changed: the mesh has changed meanwhile", "run this again")
    elif not yes:
        check_is_harmless(result)

    on_signed = _report_signed if is_for_human else lambda _change: None
    with signals_as_interrupts():
        applied = apply_setup(settings.ask, mesh, preview, replace=replace, offline=offline, on_signed=on_signed)
    settings.show(applied, _show_applied)
    return UNHEALTHY if "problem" in applied else 0


def _show_diff(file: str, result: SetupDiff) -> None:
    for change in result["changes"]:
        line = f"{change['action']:6}  {subject(change)}"
        if values := " -> ".join(filter(None, (change["before"], change["after"]))):
            line += f": {values}"
        click.echo(coloured(sanitise(line), _COLOURS[change["action"]]))
    if result["changes"]:
        show_access(result["access"], "nobody gains or loses access")
    elif not result["mistakes"]:
        click.echo("the mesh has this set-up already")
    show_diagnostics(file, result["mistakes"], result["warnings"])
    warn_of_unable_members(result["unable"])


def _report_signed(change: SetupChange) -> None:
    report("done", f"{_PAST_TENSES[change['action']]} {subject(change)}")


def _show_applied(result: AppliedSetup) -> None:
    for change in result["changes"]:
        if change["section"] == "rules" and "problem" not in result:
            _report_signed(change)
    for note in result["notes"]:
        report("note", note)
    if any(each["section"] == "services" and each["after"] for each in result["changes"]):
        report("hint", "`smeg-cli shares` shows whether the providers pass their checks")
    if "problem" in result:
        report_with_hint("problem", result["problem"])
