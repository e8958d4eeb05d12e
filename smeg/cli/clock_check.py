"""Reports after a join that this host's clock is wrong, if it shows a time at which the token was not valid."""

from __future__ import annotations

import time

from smeg.cli.program import report
from smeg.clock import APART, difference, how_to_set
from smeg.errors import LocalError


def report_clock(token: str) -> None:
    """Print the report on standard error. `token` is the one with which this node has just joined."""
    # Slow to import.
    from smeg.documents.tokens import read_token

    try:
        invite, wall = read_token(token).invite, int(time.time())
    except LocalError:
        # The daemon has accepted the token. It does not matter if this program cannot read it.
        return
    if not invite.serial - APART <= wall <= invite.deadline + APART:
        ahead = wall - invite.serial
        report("note", f"this host's clock is about {difference(ahead)}")
        report("hint", how_to_set(ahead))
