"""Decides which short names lead to members, so that no name changes its meaning on this host.

Members choose their own names, and so does whoever runs the local network. Neither may take a name from the other. So
the first meaning of a name stays: a member gets its short name only after the host's resolver has said that it does not
know the name, and a name that the resolver knew does not go to a member later, in another network.

A DNS server on this host may pass the hosts file on to machines that are not members, and add their network's domain to
each short name. So such a host gives no new short names in that file.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import Enum, auto

from msgspec import Struct

from smeg.messages import ShortNameClash, ShortNameOwner

FORGET_AFTER = 60.0
"""Seconds after which the meaning of a name is forgotten if no member has the name. At a start, the meshes need a
moment to load their members."""
RESOLVER = ""
"""The meaning of a name that the host's resolver knew."""
LOCAL_NETWORK = "local-network"
"""The meaning of a name that was new while this host served DNS. Every other meaning is the id of a mesh."""
_OWNERS = {RESOLVER: ShortNameOwner.RESOLVER, LOCAL_NETWORK: ShortNameOwner.LOCAL_NETWORK}


class Lookup(Enum):
    """The answer of the host's resolver about a short name."""

    FREE = auto()
    KNOWN = auto()
    """The name leads to an address outside the meshes."""
    UNCLEAR = auto()
    """The resolver does not answer, or it answers every name alike, as a captive portal does."""


class MemberName(Struct, frozen=True):
    label: str
    mesh: str
    """The id of the mesh."""
    long: str
    """The name that always works, such as `web.home.smeg`."""


class Decision(Struct, frozen=True):
    given: Mapping[str, MemberName]
    """The short names that lead to members."""
    clashes: tuple[ShortNameClash, ...]

    def undecided(self, labels: Iterable[str]) -> frozenset[str]:
        """The labels that are neither short names nor clashes yet."""
        return frozenset(labels).difference(self.given, (clash.label for clash in self.clashes))


class ShortNameOwners:
    def __init__(self, remembered: Mapping[str, str], overrules_resolver: bool) -> None:
        """`overrules_resolver`: whether programs find a member's short name before they ask the resolver, as in the
        hosts file. If not, a name with two meanings would lead to either by chance, so the member gives it up."""
        self.remembered = dict(remembered)
        """The meaning of each short name: the id of a mesh, `RESOLVER`, or `LOCAL_NETWORK`."""
        self._overrules_resolver = overrules_resolver
        self._unused_since: dict[str, float] = {}

    @property
    def is_settled(self) -> bool:
        """Whether the time alone changes nothing, because no meaning waits to be forgotten."""
        return not self._unused_since

    def decide(
        self, names: Iterable[MemberName], lookups: Mapping[str, Lookup], now: float, serves_dns: bool = False
    ) -> Decision:
        """A new name that is not in `lookups` yet is neither given nor a clash. If several meshes have a new name, the
        first one gets it. `serves_dns`: whether other machines may get the short names from this host."""
        names = list(names)
        self._forget_unused(names, now)
        given: dict[str, MemberName] = {}
        clashes = []
        for name in names:
            lookup = lookups.get(name.label)
            meaning = self._meaning(name, lookup, serves_dns)
            if meaning == name.mesh:
                given[name.label] = name
            if (owner := _other_owner(name, meaning, lookup)) is not None:
                clashes.append(ShortNameClash(name.label, name.long, owner))
        return Decision(given, tuple(clashes))

    def _meaning(self, name: MemberName, lookup: Lookup | None, serves_dns: bool) -> str | None:
        """The meaning of a short name; None if it has none yet."""
        is_new = name.label not in self.remembered
        if lookup is Lookup.KNOWN and (is_new or not self._overrules_resolver):
            self.remembered[name.label] = RESOLVER
        elif serves_dns and is_new:
            self.remembered[name.label] = LOCAL_NETWORK
        elif lookup is Lookup.FREE and is_new:
            self.remembered[name.label] = name.mesh
        return self.remembered.get(name.label)

    def _forget_unused(self, names: list[MemberName], now: float) -> None:
        used = {name.label for name in names if self.remembered.get(name.label) in (name.mesh, *_OWNERS)}
        self._unused_since = {label: self._unused_since.get(label, now) for label in self.remembered.keys() - used}
        for label, since in list(self._unused_since.items()):
            if now - since >= FORGET_AFTER:
                del self.remembered[label], self._unused_since[label]


def _other_owner(name: MemberName, meaning: str | None, lookup: Lookup | None) -> ShortNameOwner | None:
    if meaning is None:
        return ShortNameOwner.UNDECIDED if lookup is Lookup.UNCLEAR else None
    if meaning == name.mesh:
        return ShortNameOwner.MEMBER if lookup is Lookup.KNOWN else None
    return _OWNERS.get(meaning, ShortNameOwner.OTHER_MESH)
