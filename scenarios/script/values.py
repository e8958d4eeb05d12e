"""Defines the value types of a script, such as durations and percentages, and their parsers.

A parser takes the text of one YAML scalar, and raises `ValueError` with a message for the user if it is invalid.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from difflib import get_close_matches
from ipaddress import IPv6Network
from math import ceil
from typing import Annotated, Any, NewType, get_args

from scenarios.script.selectors import FORMS, Selection, read_selector
from smeg.util import notation
from smeg.util.notation import short_repr

Seconds = NewType("Seconds", float)
Share = NewType("Share", float)
"""A fraction from 0 to 1, written as a percentage."""
Factor = NewType("Factor", float)
Offset = NewType("Offset", float)
"""A signed duration in seconds."""
Count = NewType("Count", int)
Mebibytes = NewType("Mebibytes", int)
MeshName = NewType("MeshName", str)
"""The name of a mesh. Empty for the first mesh, or the only one."""
Mesh = Annotated[MeshName, "which mesh; by default the first one"]
FIRST_MESH = MeshName("")
RegionName = NewType("RegionName", str)
NO_REGION = RegionName("")
EventName = NewType("EventName", str)
"""The name of an event in the timeline. Empty for the last event."""
ProblemCode = NewType("ProblemCode", str)
"""The code by which a daemon names a problem."""
Sides = NewType("Sides", tuple[Selection, ...])
"""The sides of a partition, each with its hosts."""

Hosts = Annotated[Selection, "which hosts"]
Every = Annotated[Seconds, "the time between one host and the next; 0 is all at once"]
Lasts = Annotated[Seconds, "how long it lasts; 0 is until another event ends it"]
LastsAlone = Annotated[Seconds, "how long it lasts; 0 is to the end of the run"]
FOREVER = AT_ONCE = Seconds(0.0)

MAX_DURATION = 30 * 24 * 3600.0
"""In seconds."""
MIB = 1024 * 1024
MAX_COUNT = 100_000
"""The highest number that a script can contain, for example of hosts or messages."""
NAME = re.compile(r"[a-z]([a-z0-9-]{0,38}[a-z0-9])?")
_NUMBER = re.compile(r"[0-9]{1,9}(\.[0-9]{1,9})?")


@dataclass(frozen=True, slots=True)
class ValueType:
    """The syntax and the parser of one value type."""

    expected: str
    """A description of correct values, for messages."""
    read: Callable[[str], object]
    many: bool = False
    """Whether a list of values is accepted, too."""
    prose: bool = False
    """Whether the value is free text, which is taken exactly as it is written."""


def seconds(text: str) -> Seconds:
    """For example `5s`, `250 ms`, `1h30m` or `7d`. A bare 0 needs no unit."""
    value = notation.read_duration(text)
    if value > MAX_DURATION:
        raise ValueError(f"{short_repr(text)} is longer than 30 days")
    return Seconds(value)


def offset(text: str) -> Offset:
    if text.startswith("-"):
        return Offset(-seconds(text[1:].lstrip()))
    return Offset(seconds(text))


def share(text: str) -> Share:
    normalized = notation.single_spaced(text)
    digits = normalized.removesuffix("%").rstrip()
    if not normalized.endswith("%") or _NUMBER.fullmatch(digits) is None:
        hint = f" (did you mean {normalized} %?)" if _NUMBER.fullmatch(normalized) else ""
        raise ValueError(f"{short_repr(text)} is no percentage{hint}")
    if float(digits) > 100:
        raise ValueError(f"{short_repr(text)} is more than all")
    return Share(float(digits) / 100)


def count(text: str) -> Count:
    value = notation.read_whole_number(text)
    if not 0 <= value <= MAX_COUNT:
        raise ValueError(f"{short_repr(text)} is not from 0 to {MAX_COUNT}")
    return Count(value)


def mebibytes(text: str) -> Mebibytes:
    """For example `100 MiB` or `2 GB`. A number alone means MiB."""
    value = ceil(notation.read_size(text, MIB) / MIB)
    if value > MAX_COUNT:
        raise ValueError(f"{short_repr(text)} is more than {MAX_COUNT} MiB")
    return Mebibytes(value)


def factor(text: str) -> Factor:
    value = notation.read_number(text)
    if not 0.1 <= value <= 1000:
        raise ValueError(f"{short_repr(text)} is not a number from 0.1 to 1000")
    return Factor(value)


def name(text: str) -> str:
    if NAME.fullmatch(text) is None:
        raise ValueError(f"{short_repr(text)} is no name")
    return text


def nearest_name(text: str) -> str:
    """The default name of a scenario, made from the name of its file."""
    slug = re.sub("[^a-z0-9]+", "-", text.lower()).strip("-")
    if not slug[:1].isalpha():
        slug = f"script-{slug}"
    return name(slug[:40].rstrip("-"))


def prefix(text: str) -> IPv6Network:
    try:
        found = IPv6Network(text)
    except ValueError:
        raise ValueError(f"{short_repr(text)} is no IPv6 prefix") from None
    if found.network_address.scope_id is not None:
        raise ValueError(f"{short_repr(text)} has a zone")
    return found


def one_of(*words: str) -> ValueType:
    def read(text: str) -> str:
        if text not in words:
            near = get_close_matches(text[:64], words, 1)
            raise ValueError(f"{short_repr(text)} is none of these" + (f" (did you mean {near[0]}?)" if near else ""))
        return text

    return ValueType(f"one of {', '.join(words)}", read)


def classes_by_keyword(union: object) -> dict[str, Any]:
    """The classes of a union by their keywords in scripts: `PowerOff` by `power-off`."""
    return {re.sub("(?<=.)(?=[A-Z])", "-", kind.__name__).lower(): kind for kind in get_args(union)}


LABEL = ValueType("a name: 1 to 40 of a-z, 0-9 and -, a letter first, no - at the end", name)
KINDS: dict[object, ValueType] = {
    Seconds: ValueType(notation.DURATION_RULE, seconds),
    Offset: ValueType(f"{notation.DURATION_RULE}, with - before it to go back", offset),
    Share: ValueType("a percentage from 0 % to 100 %", share),
    Count: ValueType(f"a whole number from 0 to {MAX_COUNT}", count),
    Mebibytes: ValueType(f"{notation.SIZE_RULE}; a number alone is MiB", mebibytes),
    Factor: ValueType("a number from 0.1 to 1000", factor),
    MeshName: ValueType("a mesh of this script", name),
    RegionName: ValueType("the name of a region", name),
    EventName: ValueType("an event of this script, by its `as` or its verb", name),
    ProblemCode: ValueType("the code of a problem, like second-daemon", name),
    IPv6Network: ValueType("an IPv6 prefix", prefix),
    bool: ValueType("yes or no", notation.read_boolean),
    Selection: ValueType(f"{', '.join(FORMS)}, or a list of these", read_selector, many=True),
    Sides: ValueType(
        "a list of groups that are apart from each other, each written as hosts are", read_selector, many=True
    ),
}
"""The `ValueType` for each Python type of a field."""
