"""Tells the user about changes that are saved on this node, but not yet in force."""

from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS
from smeg.errors import Problem
from smeg.problems.members import NOT_DELIVERED
from smeg.util.replacing import replace


def undelivered_problem() -> Problem:
    """For a command whose result has `delivered: false`."""
    message = "the change is saved here, but not yet in force: no member other than its target has confirmed it"
    problem = NOT_DELIVERED.problem(message)
    return replace(problem, hint=f"`smeg-cli status` shows this problem, too; {problem.hint}")


def with_undelivered_changes(problem: Problem, ask: Ask) -> Problem:
    """A repeated removal finds its target gone, which must not pass for a confirmation. Raises `SmegError`."""
    pending = [row["message"] for row in ask(STATUS({}))["problems"] if row["code"] == NOT_DELIVERED.code]
    return replace(problem, message="; ".join([problem.message, *pending]))
