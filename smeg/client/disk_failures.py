"""Finds out whether the local disk is why a command waits in vain, so that the command blames nobody else."""

from collections.abc import Iterable

from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS
from smeg.commands.values import ProblemRow
from smeg.errors import LocalError
from smeg.problems.daemon import STORE_FAILED


def disk_failures(problems: Iterable[ProblemRow]) -> list[ProblemRow]:
    return [each for each in problems if each["code"] == STORE_FAILED.code]


def require_working_disk(ask: Ask) -> None:
    """Raise `LocalError` (`store-failed`) if the daemon reports that it cannot save its state."""
    for failure in disk_failures(ask(STATUS({}))["problems"]):
        raise LocalError(failure["code"], failure["message"], f"{failure['hint']}; then run this again")
