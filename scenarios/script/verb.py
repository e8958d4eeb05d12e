"""Defines the base classes of verbs, the actions in a script's timeline (`actions.py`).

A verb overrides these attributes to tell the runner, the checks, the reports and the script generator how to treat it.
"""

from dataclasses import dataclass
from enum import Enum, auto
from typing import ClassVar, Literal

from scenarios.script.selectors import Selection


class Category(Enum):
    """Selects an event's colour in reports; the values are classes in `report.css`. A soak test counts the faults."""

    FAULT = "fault"
    REPAIR = "mend"
    OTHER = "else"


class VisibleChange(Enum):
    """The change that all members have to learn of if `known-by-all` is expected after an event."""

    NONE = auto()
    HOSTS_GONE = auto()
    HOSTS_BACK = auto()
    HOSTS_CUT_OFF = auto()
    MEMBERSHIP = auto()
    """The hosts of the event have become members, or are members no longer."""
    LIVENESS = auto()
    """Any member may now be gone or back."""


class LinkFeature(Enum):
    """A capability that a verb needs from the switch of the real testbed. Not every kernel has all of them."""

    DROP = auto()
    DROP_AT_RANDOM = auto()
    DUPLICATE = auto()
    DELAY = auto()


Target = Literal["peers", "clients", "isolated peer", "one side", "network", "exit", "outsider", "member", "most hosts"]
"""The kind of hosts that a fault hits in random scripts. `searching/random_faults.py` chooses the hosts."""


@dataclass(frozen=True, slots=True)
class RandomFault:
    """A template for a fault in random scripts."""

    weight: int
    """The relative probability."""
    target: Target
    lasts: tuple[float, ...]
    """The possible durations in seconds."""
    events: tuple[str, ...]
    """The YAML of the events that begin and end the fault. The placeholders are HOSTS, MESH, SECONDS for the duration,
    and NAME for the name of the first event."""


class Verb:
    category: ClassVar[Category] = Category.FAULT
    visible_change: ClassVar[VisibleChange] = VisibleChange.NONE
    needs: ClassVar[LinkFeature | None] = None
    affects_network: ClassVar[bool] = False
    """Whether it usually affects all hosts. A soak test then counts it once, and not for each host."""

    # These are not base class fields, because each verb orders its fields: the first can be written without a key.

    @property
    def selection(self) -> Selection | None:
        """The field `hosts`, if the verb has it."""
        return getattr(self, "hosts", None)

    @property
    def duration(self) -> float:
        """The field `lasts`: the seconds after which the action is undone. 0 if it does not end by itself."""
        return getattr(self, "lasts", 0.0)

    @property
    def stagger(self) -> float:
        """The field `every`: the seconds from one host to the next. 0 for all hosts at once."""
        return getattr(self, "every", 0.0)

    @property
    def busy_for(self) -> float:
        """The seconds for which the next event has to wait for this one."""
        return 0.0

    @property
    def only_ends(self) -> bool:
        """Whether this action only reverts earlier faults of the same verb, like `loss: 0 %`."""
        return False

    @property
    def stays(self) -> bool:
        """Whether the effect persists until a later event reverts it."""
        return False

    def is_ended_by(self, later: Verb) -> bool:
        """Whether a later event on the same hosts reverts the effect. Used by reports and by `shrink`."""
        return type(later) is type(self) and later.only_ends

    def mistake(self) -> tuple[str, str] | None:
        """Validate the fields. Returns the error and what was expected, or None if they are valid."""
        return None


class LastingFault(Verb):
    """A fault with the duration `lasts`, after which the testbed gets the same action again with `undo`. A newer fault
    of the same verb replaces an older one on the same host."""

    in_random_scripts: ClassVar[RandomFault | None] = None
    """None if random scripts never contain it."""

    @property
    def cuts_link(self) -> bool:
        """Whether it drops all packets of its hosts. The checks then allow others to consider these hosts dead."""
        return False

    @property
    def stays(self) -> bool:
        return not self.duration and not self.only_ends


class Command(Verb):
    """A request to a daemon about one mesh. `runner/mesh_commands.py` sends it."""

    category = Category.OTHER
    mesh: str
