"""Counts the hours that a daemon runs without a duplicate after its host name or machine id has changed.

After a week of them, the Store saves this machine as that of the keys. Only running time counts, because a clone that
is switched off cannot meet its original.
"""

from actors.node.mailbox import Outbox
from smeg import messages as m
from smeg.model.storage.machine import HOURS_UNTIL_ADOPTION, MachineChange
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

HOUR = 3600.0


class MachineAdoption:
    def __init__(self, change: MachineChange | None, now: float) -> None:
        self._change = change
        self._hour_ends_at = now + HOUR

    @property
    def original_host(self) -> str | None:
        """The host name of the machine that the state is from, if that is another machine."""
        if self._change is not None and self._change.is_other_machine:
            return self._change.saved_host_name
        return None

    def act(self, schedule: Schedule, has_duplicate: bool) -> list[Outbox]:
        change = self._change
        if change is None:
            return []
        if has_duplicate:
            self._hour_ends_at = schedule.now + HOUR
            hours = 0
        elif schedule.is_due(self._hour_ends_at):
            self._hour_ends_at = schedule.now + HOUR
            hours = change.hours_alone + 1
        else:
            return []

        if hours == change.hours_alone:
            return []
        self._change = replace(change, hours_alone=hours) if hours < HOURS_UNTIL_ADOPTION else None
        return [m.SaveHoursAlone(hours)]
