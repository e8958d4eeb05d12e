"""Keeps problems that predate an upgrade from causing its rollback.

`smeg-cli upgrade` rolls back if the member's `status` lists a new code under `problems`. But the new version may just
detect more, and the machine that runs `upgrade` may not know its checks. So the upgraded member lists such problems
separately.
"""

from smeg.commands.node import Status
from smeg.commands.values import ProblemRow
from smeg.edges.system.installation import own_folder, version_before_upgrade
from smeg.problems.first_checked import was_undetected_in


class StatusDuringUpgrade(Status):
    overlooked: list[ProblemRow]
    """The problems that the previous version did not check for."""


def separate_newly_checked_problems(status: Status) -> Status:
    """While an upgrade of this machine awaits confirmation, move the problems that the previous version did not check
    for to `overlooked`. The node stays unhealthy."""
    previous_version = version_before_upgrade(own_folder())
    if previous_version is None:
        return status
    overlooked = [each for each in status["problems"] if was_undetected_in(each["code"], previous_version)]
    others = [each for each in status["problems"] if each not in overlooked]
    result: StatusDuringUpgrade = {**status, "problems": others, "overlooked": overlooked}
    return result
