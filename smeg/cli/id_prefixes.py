"""Asks for confirmation before a command acts on a member that was matched only by a short prefix of its id.

Ids are random, so a mistyped or incomplete name can match the id of any member.
"""

import sys

from smeg.cli.output import confirm, name_and_id
from smeg.cli.settings import CliSettings, DaemonClient
from smeg.commands.members import IDENTIFY
from smeg.commands.values import MIN_ID_PREFIX
from smeg.errors import LocalError


def confirm_id_prefix(
    settings: CliSettings, mesh: str, text: str, action: str, devices: bool = False, daemon: DaemonClient | None = None
) -> str:
    """Return the full id if `text` is a short id prefix and the user confirms it. Other texts stay unchanged.

    Only a user at a terminal is asked. `action` is the question, with `{}` for the member. With `devices`, `text` may
    be a device's name. `daemon` replaces `settings` as the connection. Raises `click.Abort` and `LocalError`.
    """
    is_terminal = settings.machine_format is None and sys.stdin.isatty() and sys.stderr.isatty()
    if len(text) >= MIN_ID_PREFIX or not is_terminal:
        return text
    try:
        match = (daemon or settings).ask(IDENTIFY({"mesh": mesh, "node": text, "devices": devices}))["by_prefix"]
    except LocalError as error:
        if error.problem.code not in ("unknown-node", "ambiguous-node", "bad-argument"):
            raise
        # The calling command reports an unknown or ambiguous node itself.
        return text
    if match is None:
        return text
    member = name_and_id(match["name"], match["node"])
    confirm(f"No member is called {text!r}, but one id begins with it. {action.format(member)}?", abort=True)
    return match["node"]
