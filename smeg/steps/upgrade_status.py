"""Keeps old faults from undoing an upgrade.

`upgrade` goes back if `smeg-cli --json status` on the member lists a new code under `problems`. That `upgrade` may be
of an earlier release, which cannot know the checks of this version. So the member itself sets such problems apart.
"""

from __future__ import annotations

from smeg.commands.node import Status
from smeg.commands.values import ProblemRow
from smeg.edges.system.installation import own_folder, version_before_upgrade
from smeg.problems.first_checked import was_overlooked


class StatusDuringUpgrade(Status):
    overlooked: list[ProblemRow]
    """The problems that the former version did not look for."""


def separate_newly_checked_problems(status: Status) -> Status:
    """While an upgrade of this machine waits for its confirmation, the problems that the former version did not look
    for move to `overlooked`. The node stays unhealthy."""
    former_version = version_before_upgrade(own_folder())
    if former_version is None:
        return status
    overlooked = [each for each in status["problems"] if was_overlooked(each["code"], former_version)]
    others = [each for each in status["problems"] if each not in overlooked]
    answer: StatusDuringUpgrade = {**status, "problems": others, "overlooked": overlooked}
    return answer
