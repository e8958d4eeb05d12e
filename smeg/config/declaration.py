"""Defines the types with which `keys.py` declares each configuration key and validates its value."""

from collections.abc import Callable
from typing import Any

from msgspec import Struct

from smeg.config.options import Options
from smeg.config.values import ALL_ROUTES, NO_ROUTES, Check, boolean, hook, integer, one_of, prefix_rule, seconds
from smeg.util import notation
from smeg.util.notation import duration_text, series


class ValueType(Struct, frozen=True):
    expected: str
    """The type and range, in words."""
    check: Check
    unit: str = ""
    check_mapping: Callable[[Options], object] | None = None
    """The validator for a value written as a mapping. None if mappings are not accepted."""
    check_list: Callable[[list[Any]], None] = lambda values: None
    """Validates a list as a whole, after each item has been validated."""
    named_lists: tuple[tuple[str, tuple[object, ...]], ...] = (("none", ()),)
    """Each word that stands for a whole list, with that list."""
    takes_networks: bool = False
    """Whether an address without a length means a network of that one address."""


class Key(Struct, frozen=True):
    type: ValueType
    meaning: str
    default: str = ""
    """The default in words, if it cannot be derived from the default of the field."""
    max_values: int = 0
    """The maximum length of a list; a single value is accepted too. 0 means that lists are not accepted."""
    per_mesh: bool = False
    """Whether the key can be overridden for a single mesh, under `meshes`."""
    restart: bool = False
    """Whether a new value takes effect only after a restart. Otherwise a reload applies it."""
    field: str = ""
    """The field of `FileConfig`. `KEYS` fills it in."""

    @property
    def name(self) -> str:
        """The name in the file: `gossipPort` for the field `gossip_port`."""
        first, *others = self.field.split("_")
        return first + "".join(map(str.capitalize, others))

    @property
    def variable(self) -> str:
        """The name in the environment: `SMEG_GOSSIP_PORT`."""
        return f"SMEG_{self.field.upper()}"


def number_in(
    low: int, high: int, parse: Callable[[str], float] = notation.read_whole_number, unit: str = ""
) -> ValueType:
    return ValueType(f"a whole number from {low} to {high}", integer(low, high, parse), unit)


def duration_in(low: float, high: float) -> ValueType:
    return ValueType(f"a duration from {duration_text(low)} to {duration_text(high)}", seconds(low, high), "seconds")


def choice(*words: str) -> ValueType:
    return ValueType(series(words, "or"), one_of(*words))


def _backend(value: str | None) -> object:
    name = one_of("auto", "kernel", "wireguard-go", "userspace", "netstack", "dry-run")(value)
    return "userspace" if name == "wireguard-go" else name


BACKEND = ValueType("auto, kernel, wireguard-go, netstack or dry-run", _backend)
BOOLEAN = ValueType("true or false", boolean)
COMMANDS = ValueType("a command line that begins with a program's absolute path, or a list of them", hook)
ROUTE_FILTER = ValueType(
    "all, none, or a list of IPv6 or IPv4 prefixes, with ! before those to exclude",
    prefix_rule,
    named_lists=(("all", ALL_ROUTES), ("none", NO_ROUTES)),
    takes_networks=True,
)
