"""Defines and parses the selectors by which a script picks hosts: by name, by a property, or at random.
`scenarios/runner/host_chooser.py` resolves them during the run."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from difflib import get_close_matches
from typing import NewType

from smeg.util.notation import short_repr, single_spaced


@dataclass(frozen=True, slots=True)
class Everyone:
    """`everyone`"""


@dataclass(frozen=True, slots=True)
class Rest:
    """`rest`: in a partition, the hosts that no other side names. It is a mistake elsewhere."""


@dataclass(frozen=True, slots=True)
class Running:
    """`running`: the hosts whose daemon is up."""


@dataclass(frozen=True, slots=True)
class Down:
    """`down`: the hosts whose daemon is not up."""


@dataclass(frozen=True, slots=True)
class Named:
    """`peers` or `peers-3`: a group, or one of its hosts."""

    name: str


@dataclass(frozen=True, slots=True)
class Of:
    """`of EVENT`: the hosts of an earlier event."""

    event: str


@dataclass(frozen=True, slots=True)
class OfRole:
    """`role peer`, `role client`"""

    role: str


@dataclass(frozen=True, slots=True)
class Leader:
    """`leader`, `leader of MESH`"""

    mesh: str = ""


@dataclass(frozen=True, slots=True)
class Next:
    """`next 3`, `next 3 of MESH`: the hosts that would lead after the leader."""

    count: int
    mesh: str = ""


@dataclass(frozen=True, slots=True)
class Part:
    """`30 %`, `30 % of peers`: a random sample of this fraction of the running hosts, but at least one."""

    share: float
    group: str = ""


@dataclass(frozen=True, slots=True)
class Some:
    """`3 of peers`: a random sample of this many running hosts."""

    count: int
    group: str


@dataclass(frozen=True, slots=True)
class PeerOf:
    """`peer of HOST`: the relay of this client."""

    client: str


@dataclass(frozen=True, slots=True)
class BridgeBetween:
    """`bridge between A and B`: a random one of the running bridges between two meshes."""

    one: str
    other: str


Selector = Everyone | Rest | Running | Down | Named | Of | OfRole | Leader | Next | Part | Some | PeerOf | BridgeBetween
Selection = NewType("Selection", tuple[Selector, ...])
"""The union of several selectors."""

EVERYONE = Selection((Everyone(),))
NAME = r"[a-z][a-z0-9-]{0,45}"
_FORMS: tuple[tuple[str, str, Callable[[re.Match[str]], Selector]], ...] = (
    ("everyone", "everyone", lambda found: Everyone()),
    ("rest", "rest", lambda found: Rest()),
    ("running", "running", lambda found: Running()),
    ("down", "down", lambda found: Down()),
    ("role peer", "role (peer|client)", lambda found: OfRole(found[1])),
    ("leader", f"leader(?: of ({NAME}))?", lambda found: Leader(found[1] or "")),
    ("next 3", f"next ([0-9]{{1,4}})(?: of ({NAME}))?", lambda found: Next(int(found[1]), found[2] or "")),
    ("30 % of GROUP", rf"([0-9]{{1,3}}(?:\.[0-9]+)?) ?%(?: of ({NAME}))?",
     lambda found: Part(float(found[1]) / 100, found[2] or "")),
    ("3 of GROUP", f"([0-9]{{1,6}}) of ({NAME})", lambda found: Some(int(found[1]), found[2])),
    ("peer of HOST", f"peer of ({NAME})", lambda found: PeerOf(found[1])),
    ("bridge between A and B", f"bridge between ({NAME}) and ({NAME})",
     lambda found: BridgeBetween(found[1], found[2])),
    ("of EVENT", f"of ({NAME})", lambda found: Of(found[1])),
    ("a group, or one of its hosts (peers-3)", NAME, lambda found: Named(found[0])),
)  # fmt: skip
"""For each syntax: its description for messages, its regular expression, and its constructor."""
FORMS = tuple(form for form, _, _ in _FORMS)
RESERVED = frozenset({"everyone", "rest", "running", "down", "leader", "role", "next", "peer", "bridge", "of"})
"""Words that cannot be names of groups."""


def read_selector(text: str) -> Selector:
    """Raises `ValueError` with a message for the user."""
    text = single_spaced(text)
    for _, pattern, build in _FORMS:
        found = re.fullmatch(pattern, text)
        if found is not None:
            selector = build(found)
            if isinstance(selector, Part) and not 0 < selector.share <= 1:
                raise ValueError(f"{short_repr(text)} is no share of anything")
            return selector
    first = text[:40].split(" ")[0].lower()
    matches = get_close_matches(first, RESERVED, 1)
    raise ValueError(f"{short_repr(text)} names no hosts" + (f" (did you mean {matches[0]}?)" if matches else ""))
