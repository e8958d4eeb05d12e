"""Asks before a command changes a member that only a short prefix of its id has matched. Ids are random, so a name that
is mistyped or cut short can match any member."""

from __future__ import annotations

import sys

from smeg.cli.output import confirm, name_and_id
from smeg.cli.settings import CliSettings, DaemonClient
from smeg.commands.members import IDENTIFY
from smeg.errors import LocalError
from smeg.model.membership.name_resolution import MIN_ID_PREFIX


def confirm_id_prefix(
    settings: CliSettings, mesh: str, text: str, action: str, devices: bool = False, daemon: DaemonClient | None = None
) -> str:
    """The text to send to the daemon: after a question, the whole id. Scripts are not asked. `action` has `{}` in place
    of the member. With `devices`, the text can be the name of a device. Raises `click.Abort` and `LocalError`."""
    is_terminal = settings.machine_format is None and sys.stdin.isatty() and sys.stderr.isatty()
    if len(text) >= MIN_ID_PREFIX or not is_terminal:
        return text
    try:
        found = (daemon or settings).ask(IDENTIFY({"mesh": mesh, "node": text, "devices": devices}))["by_prefix"]
    except LocalError as error:
        if error.problem.code == "unknown-command":
            question = f"smeg-node is too old to say whether {text!r} is a name or an id prefix."
            confirm(f"{question} {action.format('that member')}?", abort=True)
        elif error.problem.code not in ("unknown-node", "ambiguous-node", "bad-argument"):
            raise
        # The command has its own words for a text that means nobody, or several.
        return text
    if found is None:
        return text
    member = name_and_id(found["name"], found["node"])
    question = f"No member is called {text!r}, but one id begins with it. {action.format(member)}?"
    confirm(question, abort=True)
    return found["node"]
