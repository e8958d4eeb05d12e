"""Finds out whether another machine has the name of a node that has just joined."""

from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS
from smeg.commands.values import ProblemRow
from smeg.problems.names import NAME_SHARED

_MEMBERS_SECONDS = 2.0
"""How long to wait for the other members' records. If they come later, only `status` shows the note."""


def taken_name_notes(ask: Ask, mesh: str) -> list[ProblemRow]:
    """Raises `SmegError`."""
    for _ in poll_for(_MEMBERS_SECONDS):
        status = ask(STATUS({"mesh": mesh}))
        is_alone = any(row["members"] <= 1 for row in status["meshes"])
        if not is_alone:
            break
    return [note for note in status["notes"] if note["code"] == NAME_SHARED.code]
