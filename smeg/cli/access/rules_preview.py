"""Shows what new rules would change: who loses and gains what, and whether the user's own ssh login ends."""

from __future__ import annotations

import sys

import click

from smeg.cli.output import coloured, sanitise
from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.cli.wrapping import wrapped
from smeg.commands.rules import RULES_CHECK, CheckedRules, CheckRulesRequest, RulesChange
from smeg.edges.system.processes import ssh_login

ROLLBACK_SECONDS = 60
"""The length of the trial that `rules apply` offers if the rules would end the user's ssh login."""
_MAX_CHANGES = 20
"""The most losses, and the most gains, that are listed."""


def check_rules(settings: CliSettings, mesh: str, text: str) -> CheckedRules:
    arguments: CheckRulesRequest = {"mesh": mesh, "text": text}
    if (login := ssh_login()) is not None:
        arguments |= {"client": str(login.client), "server": str(login.server), "port": login.port}
    return settings.ask(RULES_CHECK(arguments))


def show_changes(result: CheckedRules) -> None:
    """Sentences on a terminal. In a pipe, each line begins with `lose` or `gain`."""
    changes = result["changes"]
    for gained, verb, kind, colour in ((False, "lose", "losses", "red"), (True, "gain", "gains", "green")):
        rows = [row for row in changes if row["gained"] == gained]
        for row in rows[:_MAX_CHANGES]:
            if sys.stdout.isatty():
                line = wrapped(sanitise(_sentence(row, verb)), sys.stdout, "+ " if gained else "- ")
            else:
                line = sanitise(f"{verb}  {row['from']}: {row['services']} on {row['to']}")
            click.echo(coloured(line, colour))
        if len(rows) > _MAX_CHANGES:
            click.echo(coloured(f"that is {_MAX_CHANGES} of {len(rows)} {kind}; `rules diff --json` lists all", colour))
    if not changes:
        click.echo("nothing changes for anybody")


def _sentence(row: RulesChange, verb: str) -> str:
    who = "everybody" if row["from"] == "all" else row["from"]
    where = {"all": "every machine", "internet": "the internet"}.get(row["to"], row["to"])
    everything, _, kept = row["services"].partition(" but ")
    if everything != "everything":
        what = f"{row['services']} on {where}"
    else:
        what = f"access to {where}, except for {kept}" if kept else f"all access to {where}"
    return f"{who} {verb}{'' if ' and ' in who else 's'} {what}"


def warn_of_lockout(result: CheckedRules) -> bool:
    """Returns whether the rules would end the ssh login that runs this command."""
    if ends_login := result.get("ends_connection", False):
        report("warning", "these rules end your ssh session: no rule allows its connection to this machine")
    return ends_login


def offer_rollback(mesh: str) -> int | None:
    """Asks a user whose ssh login is about to end. Returns the length of the trial, if any. Raises `click.Abort`."""
    if not click.confirm(f"Roll back after {ROLLBACK_SECONDS} s unless you confirm the rules?", default=True, err=True):
        click.confirm("Apply them permanently, and lose this session?", abort=True, err=True)
        return None
    # Once the rules apply, no more output arrives.
    report("next", f"to keep the rules, log in another way, and run `smeg-cli rules confirm {mesh}` on this machine")
    return ROLLBACK_SECONDS
