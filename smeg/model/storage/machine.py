"""Tells from the host name and the machine id whether a state folder is still on the machine that it was saved on.

A state on another machine is a clone's, or that of a moved disk or a recreated container. Only a duplicate shows which.
"""

from msgspec import Struct

HOURS_UNTIL_ADOPTION = 7 * 24
"""After running for this long without a duplicate, a daemon saves its machine in place of the former one."""


class Machine(Struct, frozen=True):
    host_name: str
    id_hash: str | None
    """A keyed hash of the machine id. None if the system has no id."""

    def is_other_than(self, saved: Machine) -> bool:
        """Both must differ, because either can change on one machine. A missing id counts as unchanged."""
        has_other_id = None not in (self.id_hash, saved.id_hash) and self.id_hash != saved.id_hash
        return has_other_id and self.host_name != saved.host_name


class MachineChange(Struct, frozen=True):
    """The host name or the machine id differs from the saved one."""

    saved_host_name: str
    is_other_machine: bool
    hours_alone: int = 0
    """How long daemons have run since the change, or since the last duplicate."""
