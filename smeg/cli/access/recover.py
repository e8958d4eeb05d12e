"""Implements `smeg-cli recover`: previews a recovery, asks whom to readmit, and then takes the recovery code."""

import sys
from collections.abc import Sequence

import click

from smeg.cli.access.recovery_code import ask_for_code
from smeg.cli.expiry_parameters import Ago
from smeg.cli.output import confirm, local_time, name_and_id, print_message, sanitise
from smeg.cli.parameters import NODE, mesh_or_dormant_argument
from smeg.cli.program import report, report_with_hint, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.history_sentences import sentence
from smeg.commands.argument_limits import JOURNAL_SECONDS
from smeg.commands.recovery import RECOVER, Recovered, RecoverRequest, ReturningRow
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.errors import LocalError
from smeg.util.notation import abridged

ALL, NONE = "all", "none"
_MAX_SHOWN_CHANGES = 30


@click.command()
@mesh_or_dormant_argument
@click.argument("node", type=NODE)
@click.option("--since", type=Ago(JOURNAL_SECONDS), metavar="TIME",
              help="Undo what NODE did since TIME, such as 2d or a date. Go back to when you had it.")  # fmt: skip
@click.option("--keep-changes", is_flag=True, help="Undo nothing, because nobody else can have used NODE.")
@click.option("--readmit", multiple=True, metavar="NAME",
              help="Give this removed machine its access back, or `all`, or `none`. Repeatable.")  # fmt: skip
@click.option("--force", is_flag=True, help="Proceed although this machine was cut off at that time.")
@click.option("--dry-run", is_flag=True, help="Only show the preview.")
@with_settings
def recover(
    settings: CliSettings,
    mesh: str,
    node: str,
    since: int | None,
    keep_changes: bool,
    readmit: tuple[str, ...],
    force: bool,
    dry_run: bool,
) -> None:
    """Replace the lost or stolen admin NODE, with the recovery code.

    This evicts NODE, undoes its changes, and makes this machine an admin. It works on any member, even on one that a
    thief has evicted. Do not type the code on a machine that the thief can log in to.

    You confirm each machine that would regain access. The others are removed for good. Scripts give the code on
    standard input, and name those machines with --readmit.
    """
    if (since is not None) == keep_changes:
        raise click.UsageError("give either --since TIME, if somebody else may have used it, or --keep-changes")
    request = RecoverRequest(mesh=mesh, node=node, force=force)
    preview = settings.ask(RECOVER(request if since is None else {**request, "since": since}))
    if dry_run:
        settings.show(preview, _show_preview)
        return

    is_interactive = sys.stdin.isatty() and sys.stderr.isatty()
    _show_preview(preview, err=True)
    readmitted = _choose(preview["returning"], readmit, is_interactive)
    kept_out = [row for row in preview["returning"] if row not in readmitted]
    if kept_out:
        report("warning", f"these are removed again, and no undo brings them back: {_names(kept_out)}")
    report("warning", f"type the code only on a machine that nobody can log in to from {preview['name']}")
    if is_interactive:
        confirm(f"Evict {name_and_id(preview['name'], preview['node'])}, and make this machine an admin?", abort=True)

    request |= {"node": preview["node"], "root": ask_for_code(), "readmit_all": ALL in readmit}
    request |= {"readmit": [row["id"] for row in readmitted], "keep_out": [row["id"] for row in kept_out]}
    result = settings.ask(RECOVER(request if since is None else {**request, "time": preview["time"]}))
    show_done(settings, result, f"{result['name']} is locked out of {result['mesh']}, and this machine is an admin")
    if settings.machine_format is None:
        if result["undone"]:
            report("next", "repeat those of the undone changes that were your own")
        report("next", "`smeg-cli invite --code` joins your new machine, and `smeg-cli admin add NAME` promotes it")
        report("next", "give it the old one's tags with `grant --tag`, and its rules with `rules apply --rebind NAME`")


def _show_preview(preview: Recovered, err: bool = False) -> None:
    def say(text: str, indent: str = "") -> None:
        print_message(sanitise(text), indent, err)

    undone = preview["undone"]
    since = local_time(preview["time"])
    say(f"This evicts {preview['name']}, cancels its tokens, and makes this machine an admin.")
    say(f"It undoes what {preview['name']} has signed since {since}:" if undone else "No signed change is undone.")
    if len(undone) > _MAX_SHOWN_CHANGES:
        say(f"{len(undone) - _MAX_SHOWN_CHANGES} earlier changes, which --dry-run --json lists", "  ")
    for row in undone[-_MAX_SHOWN_CHANGES:]:
        say(sentence(row), f"  {local_time(row['at'])}  ")
    if preview["removed"]:
        say(f"These lose their access: {', '.join(preview['removed'])}")
    if preview["returning"]:
        say("These were removed since then, and would regain access:")
    for machine in preview["returning"]:
        say(_describe(machine), "  ")
    for warning in preview["warnings"]:
        report_with_hint("warning", warning)


def _describe(row: ReturningRow) -> str:
    if row["kind"] == "device":
        return f"the device {row['name']}"
    name = name_and_id(row["name"], row["id"])
    role = f"{name} as an admin" if row["admin"] else name
    return f"{role}, with its devices {abridged(row['devices'])}" if row["devices"] else role


def _names(rows: Sequence[ReturningRow]) -> str:
    return ", ".join(row["name"] for row in rows)


def _choose(rows: list[ReturningRow], readmit: Sequence[str], is_interactive: bool) -> list[ReturningRow]:
    """The machines to readmit. Raises `LocalError`."""
    if ALL in readmit:
        return rows
    named = [_find(rows, text) for text in readmit if text != NONE]
    if is_interactive and NONE not in readmit:
        return [row for row in rows if row in named or confirm(f"Readmit {_describe(row)}?")]
    if rows and not readmit:
        message = f"nothing was changed: these would regain access: {_names(rows)}"
        raise LocalError("readmit-needed", message, "add --readmit NAME for each that may, or --readmit all, or none")
    return [row for row in rows if row in named]


def _find(rows: Sequence[ReturningRow], text: str) -> ReturningRow:
    def is_meant(row: ReturningRow) -> bool:
        names = (row["name"], row["name"].partition(".")[0], row["id"], row["id"][:SHORT_ID_LENGTH])
        return text.lower() in names

    found = list(filter(is_meant, rows))
    if len(found) == 1:
        return found[0]
    if found:
        hint = f"give one of {', '.join(row['id'] for row in found)}"
        raise LocalError("ambiguous-node", f"several machines that would regain access are called {text}", hint)
    hint = f"these would: {_names(rows)}" if rows else "nobody would, so leave out --readmit"
    raise LocalError("unknown-node", f"no machine called {text!r} would regain access", hint)
