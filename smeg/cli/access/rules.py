"""Implements `smeg-cli rules`, which shows, checks and changes the access rules (ACL) of a mesh.

The daemon parses the rules and computes their effect. A "trial" is a change that is rolled back
unless it is confirmed in time. "Lost" rules were overwritten by another admin's concurrent change.
"""

import os
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import click

from smeg.cli import output
from smeg.cli.access.reviewed_files import (
    NO_MESH,
    file_argument,
    optional_mesh_argument,
    read_file,
    rebind_option,
    report_valid,
    show_diagnostics,
)
from smeg.cli.access.rules_preview import (
    check_rules,
    confirm_denying_all,
    offer_rollback,
    show_access,
    warn_of_lockout,
    warn_of_unable_members,
)
from smeg.cli.access.rules_status import (
    NO_RULES,
    is_enforced,
    show_status,
)
from smeg.cli.output import sanitise
from smeg.cli.parameters import Duration, mesh_argument, offline_option
from smeg.cli.program import UNHEALTHY, report, report_with_hint, shared_options, show_done, show_warning, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.granting import may_be_admin, not_an_admin
from smeg.client.rules_undo import restoring_request
from smeg.commands.rules import (
    MAX_TRIAL_SECONDS,
    NOT_ENFORCED,
    PREVIOUS_RULES,
    RULES,
    RULES_APPLY,
    RULES_BRIEF,
    RULES_CONFIRM,
    RULES_REMOVE,
    RULES_UNDO,
    AppliedRules,
    ApplyRulesRequest,
    BindingOptions,
    CheckedRules,
    LostRules,
    RulesMistake,
)
from smeg.errors import LocalError

_EXAMPLE = """\
# Access rules (ACL). Whatever no rule allows is denied; replies always pass.
# `from` and `to` take members, devices, groups, tags (tag:web) and subnets.
# Without `to` or `ports`, a rule allows every destination or port.
# `smeg-cli manual acls` has the full syntax.
allow:
  # This rule allows everything to all but guests. Replace it with your own.
  - {from: all}
  # - {from: laptop, to: server, ports: ssh}
  # - {from: [laptop, phone], to: tag:web, ports: [80, 443, 53/udp]}
  # - {from: all, to: all, ports: icmp}  # ping
  # - {from: laptop, to: internet}  # through an exit node
"""

_trial_option = click.option(
    "--confirm", "trial", type=Duration(MAX_TRIAL_SECONDS), metavar="TIME",
    help="Roll back after TIME, such as 60s, unless you run `smeg-cli rules confirm`.",
)  # fmt: skip


@click.group()
@shared_options
def rules() -> None:
    """Manage the access rules (ACL) of a mesh.

    Without rules, all traffic is allowed, except from guests. With rules, everything that no rule allows is denied. For
    example, this file allows only ssh between all machines:

        allow: [{from: all, to: all, ports: 22}]

    On an admin, run `smeg-cli rules apply FILE` or `smeg-cli rules edit`. `smeg-cli manual acls` explains the syntax.
    """


@rules.command()
@optional_mesh_argument
@file_argument
@rebind_option
@with_settings
def check(settings: CliSettings, mesh: str, file: str, rebind: tuple[str, ...]) -> int:
    """Validate the rules in FILE, without applying them. This also works without a daemon or a mesh."""
    if mesh == NO_MESH:
        return _check_without_mesh(settings, file)
    result = check_rules(settings, mesh, _read_rules(file), _rebinding(rebind))
    settings.show(result, lambda _: show_diagnostics(file, result["mistakes"], result["warnings"]))
    if result["mistakes"]:
        return UNHEALTHY
    warn_of_lockout(result)
    if version_conflict := result["outdated"]:  # The rules have changed since the file's `# version:`.
        report("problem", f"{Path(file).name}: {version_conflict}")
        report("hint", "`smeg-cli rules apply` accepts it only with --replace")
        return UNHEALTHY
    report_valid(file, mesh)
    return 0


def _check_without_mesh(settings: CliSettings, file: str) -> int:
    # Imported late: with a daemon, this process evaluates no rules.
    from smeg.acl.without_mesh import check_without_mesh

    mistakes, warnings = (
        [RulesMistake(line=line, message=message) for line, message in each]
        for each in check_without_mesh(_read_rules(file))
    )
    settings.show({"mistakes": mistakes, "warnings": warnings}, lambda _: show_diagnostics(file, mistakes, warnings))
    if mistakes:
        return UNHEALTHY
    report_valid(file, NO_MESH)
    return 0


@rules.command()
@mesh_argument
@file_argument
@rebind_option
@with_settings
def diff(settings: CliSettings, mesh: str, file: str, rebind: tuple[str, ...]) -> int:
    """Preview who would lose and gain access with the rules in FILE.

    On an admin, it also asks the affected members which connections of the last week would break.
    """
    # Imported late: they load the catalogue of problems.
    from smeg.cli.access.connections import show_breakage
    from smeg.client.connections import breakage

    text = _read_rules(file)
    result = check_rules(settings, mesh, text, _rebinding(rebind))
    if settings.machine_format is None:
        _show_effect(result)  # At once, because the members may take a while.
    broken = breakage(settings.ask, mesh, text, result["affected"], rebind)
    settings.show({**result, **broken}, lambda _: show_breakage(broken))
    if settings.machine_format is None:
        show_diagnostics(file, result["mistakes"], result["warnings"])
    warn_of_lockout(result)
    warn_of_unable_members(result["unable"])
    return UNHEALTHY if result["mistakes"] else 0


@rules.command()
@mesh_argument
@file_argument
@_trial_option
@click.option("--replace", is_flag=True, help="Apply the rules even if another admin has changed the rules meanwhile.")
@click.option("--yes", is_flag=True, help="Do not ask, even if machines lose access.")
@rebind_option
@offline_option
@with_settings
def apply(
    settings: CliSettings,
    mesh: str,
    file: str,
    trial: int | None,
    replace: bool,
    yes: bool,
    rebind: tuple[str, ...],
    offline: bool,
) -> int:
    """Apply the rules in FILE to all members. Run this on an admin.

    `smeg-cli rules --help` has an example of FILE. The command first shows who loses and gains access, and then waits
    for the online members. The exit status is 3 if FILE has errors, or if one of them does not enforce the rules.
    """
    request = ApplyRulesRequest(mesh=mesh, text=_read_rules(file), replace=replace, trial=trial, offline=offline)
    status = _try_apply(settings, file, {**request, **_rebinding(rebind)}, yes)
    return UNHEALTHY if status is None else status


def _try_apply(
    settings: CliSettings, file: str, arguments: ApplyRulesRequest, yes: bool, always_ask: bool = False
) -> int | None:
    """Validate, preview and apply the rules. Returns the exit status, or None if their text has errors."""
    mesh = arguments["mesh"]
    result = check_rules(settings, mesh, arguments["text"], arguments)
    if result["mistakes"] or settings.machine_format is None:
        settings.show(result, partial(_show_preview, file))
    if result["mistakes"]:
        return None
    warn_of_unable_members(result["unable"])

    if yes:
        warn_of_lockout(result)
    else:
        is_interactive = sys.stdin.isatty() and file != "-"
        arguments = _confirmed(settings, arguments, result, is_interactive=is_interactive, always_ask=always_ask)

    applied = settings.ask(RULES_APPLY(arguments))
    return _await_and_show(settings, mesh, applied, partial(_show_applied, mesh), arguments.get("trial"))


def _confirmed(
    settings: CliSettings, request: ApplyRulesRequest, result: CheckedRules, *, is_interactive: bool, always_ask: bool
) -> ApplyRulesRequest:
    """Ask what --yes would skip. Returns the request, as a trial if the user wants one. Raises if the user declines."""
    if result["blocks_everything"]:
        confirm_denying_all(is_interactive)
    warn_of_lockout(result)
    may_ask = is_interactive and settings.can_ask

    # Even with --json, a user at a terminal is saved from a lockout.
    is_at_terminal = is_interactive and sys.stderr.isatty()
    if is_at_terminal and result["ends_connection"] and not request.get("trial"):
        return {**request, "trial": offer_rollback(request["mesh"])}
    if not may_ask or result["blocks_everything"]:
        return request

    loses_access = any(not row["gained"] for row in result["changes"])
    if loses_access or always_ask:
        output.confirm("Apply these rules?", abort=True)
    return request


def _await_and_show(
    settings: CliSettings,
    mesh: str,
    applied: AppliedRules,
    show: Callable[[AppliedRules], None],
    trial: int | None = None,
) -> int:
    """Wait until the online members enforce the change, and show the outcome. Returns the exit status."""
    # Imported late: it loads subprocess and msgspec.
    from smeg.client.rules_wait import await_enforcement

    result = await_enforcement(settings.ask, mesh, applied, trial)
    settings.show(result, show)
    if "warning" in result:
        show_warning(settings, result["warning"]["message"])
    if "problem" not in result:
        return 0
    report_with_hint("problem", result["problem"])
    return UNHEALTHY


def _is_in_force(result: AppliedRules) -> bool:
    """Whether all online members enforce the change."""
    is_spreading = "warning" in result and result["warning"]["code"] == NOT_ENFORCED
    return result.get("delivered", True) and "problem" not in result and not is_spreading


def _show_applied(mesh: str, result: AppliedRules) -> None:
    version = result["version"]
    is_in_force = _is_in_force(result)
    label = "done" if is_in_force else "note"
    if result.get("already"):
        report(label, f"the mesh has these rules already: version {version}")
        return
    state = "is in force now" if is_in_force else "is signed"
    report(label, f"version {version} of the rules {state}")
    for name in result["lost_by"]:
        report("warning", f"these rules also replace those of {name}, which a concurrent change had overwritten")
    if overwritten := result.get("overwritten"):
        report("note", f"these rules replace version {overwritten}, which is newer than the file's `# version:`")
    if result["trial_until"]:
        report("next", "run `smeg-cli rules confirm` in time, or the rules are rolled back")
        report("hint", f"to undo this now, run `smeg-cli rules undo {mesh}`")
    else:
        report("hint", f"to undo this, run `smeg-cli rules undo {mesh}`")
    report("hint", "`smeg-cli rules status` shows who enforces it")


@rules.command()
@mesh_argument
@_trial_option
@rebind_option
@offline_option
@with_settings
def edit(settings: CliSettings, mesh: str, trial: int | None, rebind: tuple[str, ...], offline: bool) -> int:
    """Change the rules in your editor, and apply them. Run this on an admin.

    Without an editor, write the rules to a file and run `smeg-cli rules apply FILE`.
    """
    current = settings.ask(RULES({"mesh": mesh}))
    if not may_be_admin(settings.ask, mesh):
        raise not_an_admin(settings.ask, current["mesh"])
    before = current["text"] or _EXAMPLE
    version = current["version"]
    name = _save(before)
    while True:
        click.edit(filename=name)
        text = _read_rules(name)
        if text == before and not rebind:
            os.unlink(name)
            report("done", "nothing was changed")
            return 0
        # With `strict`, the daemon refuses the text after any change since `version`, and not only another admin's.
        arguments = ApplyRulesRequest(mesh=mesh, text=text, version=version, strict=True, trial=trial, offline=offline)
        try:
            status = _try_apply(settings, name, {**arguments, **_rebinding(rebind)}, yes=False)
        except LocalError, click.Abort:
            report("hint", f"your edits are saved in {name}")
            raise
        if status is not None:
            os.unlink(name)
            return status
        if not click.confirm("Edit the rules again?", default=True, err=True):
            report("hint", f"your edits are saved in {name}")
            return UNHEALTHY


@rules.command()
@mesh_argument
@with_settings
def confirm(settings: CliSettings, mesh: str) -> None:
    """Keep the rules from `apply --confirm`, and cancel the rollback."""
    show_done(settings, settings.ask(RULES_CONFIRM({"mesh": mesh})), "the rules are confirmed")


@rules.command()
@mesh_argument
@click.option("--yes", is_flag=True, help="Return to the previous rules without asking.")
@offline_option
@with_settings
def undo(settings: CliSettings, mesh: str, yes: bool, offline: bool) -> int:
    """Return to the previous rules. Run this on an admin.

    This ends a trial from `apply --confirm` at once. Otherwise it shows who would lose and gain access, and asks. A
    second `undo` restores the rules that the first has replaced.
    """
    try:
        result = settings.ask(RULES_UNDO({"mesh": mesh, "offline": offline}))
    except LocalError as error:
        if error.problem.code != "no-trial":
            raise
        if yes or settings.can_ask:
            return _apply_previous(settings, mesh, yes, offline)
        message = f"{error.problem.message}, so undoing them needs a confirmation"
        raise LocalError("no-trial", message, "to apply the previous rules, add --yes") from None
    return _await_and_show(settings, mesh, result, partial(_show_outcome, "rolled back to the previous rules"))


def _show_outcome(outcome: str, result: AppliedRules) -> None:
    if _is_in_force(result):
        report("done", outcome)
    else:
        report("note", f"the change is signed as version {result['version']}")


def _apply_previous(settings: CliSettings, mesh: str, yes: bool, offline: bool) -> int:
    previous = settings.ask(PREVIOUS_RULES({"mesh": mesh}))
    request = restoring_request(mesh, previous)
    if request is None:
        if not yes:
            output.confirm("The mesh had no rules before. Allow all traffic again?", abort=True)
        result = settings.ask(RULES_REMOVE({"mesh": mesh, "replaces": previous["replaces"], "offline": offline}))
        return _await_and_show(settings, mesh, result, partial(_show_outcome, NO_RULES))

    status = _try_apply(settings, "previous rules", {**request, "offline": offline}, yes, always_ask=True)
    if status is None:
        saved_file = _save(request["text"])
        report("hint", f"the previous rules no longer fit the mesh; they are saved in {saved_file}")
        return UNHEALTHY
    return status


def _save(text: str) -> str:
    """Write rules to a new temporary file, and return its name."""
    # Imported late: it loads three compression libraries.
    from tempfile import mkstemp

    descriptor, name = mkstemp(prefix="rules-", suffix=".yaml")
    with open(descriptor, "w", encoding="utf-8") as file:
        file.write(text)
    return name


@rules.command()
@mesh_argument
@offline_option
@with_settings
def remove(settings: CliSettings, mesh: str, offline: bool) -> int:
    """Remove all rules, which allows all traffic again, except from guests."""
    result = settings.ask(RULES_REMOVE({"mesh": mesh, "offline": offline}))
    return _await_and_show(settings, mesh, result, partial(_show_outcome, NO_RULES))


@rules.command()
@mesh_argument
@click.option("--lost", is_flag=True, help="Print the rules that another admin's concurrent change has overwritten.")
@with_settings
def show(settings: CliSettings, mesh: str, lost: bool) -> None:
    """Print the rules as YAML, which `apply` can read."""
    if lost:
        overwritten = settings.ask(RULES({"mesh": mesh}))["lost"]
        settings.show({"lost": overwritten}, lambda _: _show_lost(overwritten))
    else:
        result = settings.ask(RULES_BRIEF({"mesh": mesh}))
        settings.show({"version": result["version"], "text": result["text"]}, lambda _: _show_text(result["text"]))


def _show_lost(lost: list[LostRules]) -> None:
    if not lost:
        report("note", "no rules were overwritten by a concurrent change")
    for each in lost:
        if each["text"] is None:
            report("note", f"{each['by']} removed all rules with version {each['version']}")
        else:
            report("note", f"{each['by']} signed version {each['version']}, which is not in force")
            _show_text(each["text"])


def _show_text(text: str | None) -> None:
    if text is None:
        report("note", NO_RULES)
    elif sys.stdout.isatty():
        click.echo("\n".join(map(sanitise, text.splitlines())))
    else:
        # A pipe gets the text verbatim, so that it can be fed back to `apply`.
        click.echo(text.rstrip("\n"))


@rules.command()
@mesh_argument
@with_settings
def status(settings: CliSettings, mesh: str) -> int:
    """Show which members enforce the newest rules, and the reach of each guest.

    The exit status is 3 if a member does not enforce the rules yet, or cannot enforce them.
    """
    result = settings.ask(RULES({"mesh": mesh}))
    settings.show(result, show_status)
    return 0 if is_enforced(result) else UNHEALTHY


def _read_rules(file: str) -> str:
    return read_file(file, "rules")


def _rebinding(names: tuple[str, ...]) -> BindingOptions:
    return {"rebind": list(names)} if names else {}


def _show_preview(file: str, result: CheckedRules) -> None:
    _show_effect(result)
    show_diagnostics(file, result["mistakes"], result["warnings"])


def _show_effect(result: CheckedRules) -> None:
    if not result["mistakes"]:
        show_access(result["changes"], "nothing changes for anybody")
