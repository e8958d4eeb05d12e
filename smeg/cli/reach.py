"""Declares the options for guests, `--reach` and `--member`, and reports a reach."""

import sys
from collections.abc import Callable, Collection, Iterable
from functools import wraps
from typing import Any

import click

from smeg.cli.outdated_devices import noting_outdated_devices
from smeg.cli.output import confirm
from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.client.guests import check_newcomer
from smeg.commands.invitations import NewcomerOptions

_option = click.option(
    "--reach", multiple=True, metavar="NAME[:PORTS]",
    help="Make the --owner a guest who reaches only this, such as nas:ssh; can be repeated.",
)  # fmt: skip
member_option = click.option(
    "--member", is_flag=True,
    help="Let a guest join as a member, who can read the whole mesh. `device add` avoids that.",
)  # fmt: skip


def reach_option(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--reach` to a command that has MESH. A wider reach may outdate the files of the owner's other devices."""

    @wraps(command)
    def with_reach(*args: Any, **values: Any) -> Any:
        if not values["reach"]:
            return command(*args, **values)
        settings = click.get_current_context().ensure_object(CliSettings)
        _confirm_widening(settings, {"mesh": values["mesh"], "owner": values["owner"], "reach": list(values["reach"])})
        with noting_outdated_devices(settings, values["mesh"]):
            return command(*args, **values)

    return _option(with_reach)


def _confirm_widening(settings: CliSettings, request: NewcomerOptions) -> None:
    """A reach belongs to a person, so one for a new machine also widens that of her others. Raises `click.Abort`."""
    widening = check_newcomer(settings.ask, request).get("widening")
    if not widening:
        return
    report("warning", widening)
    if settings.machine_format is None and sys.stdin.isatty():
        confirm("Is this the same person, and is that intended?", abort=True)


def report_reach(owner: str | None, reach: list[str]) -> None:
    report("note", f"the guest {owner} may reach {' and '.join(reach)}")


def reach_text(reach: Iterable[str], void: Collection[str], gone: Collection[str] = ()) -> str:
    """`void` are the destinations whose internet access the rules have ended."""
    remarks = dict.fromkeys(void, " (no internet: the rules use `via`)") | dict.fromkeys(gone, " (gone)")
    return ", ".join(each + remarks.get(each, "") for each in reach)
