"""Previews new access rules (ACL): who would gain or lose access, and whether the user's own ssh session would end."""

import sys
from collections import defaultdict

import click

from smeg.cli import output
from smeg.cli.output import coloured, sanitise
from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.cli.wrapping import wrapped
from smeg.commands.rules import (
    RULES_CHECK,
    BindingOptions,
    CheckedRules,
    CheckRulesRequest,
    EnforcingMember,
    OpenConnection,
    RulesChange,
)
from smeg.errors import LocalError
from smeg.util.notation import first_few

ROLLBACK_SECONDS = 60
"""The delay of the automatic rollback that `rules apply` offers if the rules would end the user's ssh session."""
_MAX_CHANGES = 20
"""How many losses, and how many gains, are listed."""


def check_rules(settings: CliSettings, mesh: str, text: str, options: BindingOptions) -> CheckedRules:
    """Have the daemon validate the rules, and test them against the user's ssh connection."""
    arguments: CheckRulesRequest = {"mesh": mesh, "text": text}
    if bindings := options.get("bindings"):
        arguments["bindings"] = bindings
    if rebind := options.get("rebind"):
        arguments["rebind"] = rebind
    return settings.ask(RULES_CHECK({**arguments, **own_connection()}))


def own_connection() -> OpenConnection:
    """The user's ssh session, if there is one."""
    # Imported late: `rules show` and `rules status` need neither ctypes nor libsodium.
    from smeg.edges.system.processes import ssh_login

    login = ssh_login()
    return {"client": str(login.client), "server": str(login.server), "port": login.port} if login else {}


def show_access(changes: list[RulesChange], without_changes: str) -> None:
    """Print the changes as sentences on a terminal. In a pipe, each line starts with `lose` or `gain`."""
    losses = [row for row in changes if not row["gained"]]
    gains = [row for row in changes if row["gained"]]
    _show_rows(losses, verb="lose", noun="losses", bullet="- ", colour="red")
    _show_rows(gains, verb="gain", noun="gains", bullet="+ ", colour="green")
    if not changes:
        click.echo(without_changes)


def _show_rows(rows: list[RulesChange], verb: str, noun: str, bullet: str, colour: str) -> None:
    for row in rows[:_MAX_CHANGES]:
        if sys.stdout.isatty():
            line = wrapped(sanitise(_sentence(row, verb)), sys.stdout, bullet)
        else:
            line = sanitise(f"{verb}  {row['from']}: {row['services']} on {row['to']}")
        click.echo(coloured(line, colour))
    if len(rows) > _MAX_CHANGES:
        click.echo(coloured(f"that is {_MAX_CHANGES} of {len(rows)} {noun}; `rules diff --json` lists all", colour))


def _sentence(row: RulesChange, verb: str) -> str:
    who = "everybody" if row["from"] == "all" else row["from"]
    where = {"all": "every machine", "internet": "the internet"}.get(row["to"], row["to"])
    everything, _, exceptions = row["services"].partition(" but ")  # The daemon writes "everything but PORTS".
    if everything != "everything":
        what = f"{row['services']} on {where}"
    elif exceptions:
        what = f"access to {where}, except for {exceptions}"
    else:
        what = f"all access to {where}"
    is_plural = " and " in who or who == "non-guests"
    return f"{who} {verb if is_plural else verb + 's'} {what}"


def confirm_denying_all(is_interactive: bool) -> None:
    """Ask whether empty rules are intended. Raises `LocalError` if nobody can be asked."""
    risk = "these rules allow nothing"
    if not is_interactive:
        raise LocalError("unconfirmed", risk, "add --yes if that is intended")
    output.confirm(f"{risk}. Is that intended?", abort=True)


def warn_of_unable_members(unable: list[EnforcingMember]) -> None:
    names_by_cause: defaultdict[tuple[str, bool], list[str]] = defaultdict(list)
    for row in unable:
        names_by_cause[row["problem"], row["needs_nftables"]].append(row["name"])
    for (problem, needs_nftables), names in names_by_cause.items():
        subject = "it has" if len(names) == 1 else "they have"
        effect = f", so {subject} no tunnels to non-admins while the mesh has rules" if needs_nftables else ""
        report("warning", f"{first_few(names)} cannot enforce rules{effect}: {problem}")


def warn_of_lockout(result: CheckedRules) -> None:
    if result["ends_connection"]:
        report("warning", "these rules end your ssh session: no rule allows its connection to this machine")


def offer_rollback(mesh: str) -> int | None:
    """Offer an automatic rollback. Returns its delay in seconds, or None if the user declines. Raises `click.Abort`."""
    if not click.confirm(f"Roll back after {ROLLBACK_SECONDS} s unless you confirm the rules?", default=True, err=True):
        click.confirm("Apply them permanently, and lose this session?", abort=True, err=True)
        return None
    # Print this now: once the rules apply, the session is cut off.
    report("next", f"to keep the rules, log in another way, and run `smeg-cli rules confirm {mesh}` on this machine")
    return ROLLBACK_SECONDS
