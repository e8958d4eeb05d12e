"""The base classes of all verbs. A verb's class declares the facts that the rest of `scenarios/` needs to know about
it. These are the facts, with their defaults; `actions.py` has the verbs.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from typing import ClassVar, Literal

from scenarios.script.selectors import Selection


class Category(Enum):
    """Decides the colour of an event in reports. The values are classes in `report.css`. A soak counts the faults."""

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
    """Something that the switch of the real world does to packets. Not every kernel can do each of them."""

    DROP = auto()
    DROP_AT_RANDOM = auto()
    DUPLICATE = auto()
    DELAY = auto()


Target = Literal["peers", "clients", "isolated peer", "one side", "network", "exit", "outsider", "member", "most hosts"]
"""The hosts that get a fault in random scripts. `scenarios/searching/random_faults.py` chooses them."""


@dataclass(frozen=True, slots=True)
class RandomFault:
    """A fault that random scripts may contain."""

    weight: int
    """How often it is drawn, compared with the others."""
    target: Target
    lasts: tuple[float, ...]
    """In seconds, one of which is drawn."""
    events: tuple[str, ...]
    """The events that begin and end it. HOSTS stands for its hosts, MESH for their mesh, SECONDS for its length, and
    NAME for its first event."""


class Verb:
    category: ClassVar[Category] = Category.FAULT
    visible_change: ClassVar[VisibleChange] = VisibleChange.NONE
    needs: ClassVar[LinkFeature | None] = None
    affects_network: ClassVar[bool] = False
    """Whether it usually affects all hosts. Then a soak counts it once, and not once for each host."""

    # Several verbs have fields with the same name and meaning, but each in its own position.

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
        """The field `every`: the seconds from one host to the next. 0 if all have their turn together."""
        return getattr(self, "every", 0.0)

    @property
    def busy_for(self) -> float:
        """The seconds for which the next event has to wait for this one."""
        return 0.0

    @property
    def only_ends(self) -> bool:
        """Whether this is no fault, but the end of earlier faults of its verb, like `loss: 0 %`."""
        return False

    @property
    def stays(self) -> bool:
        """Whether its effect stays until a later event ends it."""
        return False

    def is_ended_by(self, later: Verb) -> bool:
        """Whether a later event on the same hosts ends the effect. Reports draw a bar up to that event, and `shrink`
        does not remove it."""
        return type(later) is type(self) and later.only_ends

    def mistake(self) -> tuple[str, str] | None:
        """The problem with the values of this verb, and the expected form. None if they are valid."""
        return None


class LastingFault(Verb):
    """A fault with the field `lasts`. When that time is over, the world gets the same action again with `undo`. A host
    has only one fault of each verb at a time: the last one."""

    in_random_scripts: ClassVar[RandomFault | None] = None
    """None if random scripts never contain it."""

    @property
    def cuts_link(self) -> bool:
        """Whether no message reaches or leaves its hosts. Then the checks let others think these hosts dead."""
        return False

    @property
    def stays(self) -> bool:
        return not self.duration and not self.only_ends


class Command(Verb):
    """A command to a daemon about one mesh. `scenarios/runner/mesh_commands.py` sends it in both worlds."""

    category = Category.OTHER
    mesh: str
