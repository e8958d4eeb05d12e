"""Decides which single-label ("short") names resolve to members, so that no name changes its meaning on this host.

Members choose their own names, and so does whoever runs the LAN. Neither may hijack a name from the other, so the first
owner keeps it: a member gets its short name only after the host's resolver has denied knowing it, and a name that the
resolver knew does not go to a member later, in another network. Only a name that nothing but Tailscale's
MagicDNS knew is free again, once Tailscale is removed from the host.

A DNS server on this host, such as dnsmasq, may serve the hosts file to non-members with the LAN's domain appended. So
such a host adds no new short names to that file.
"""

from collections.abc import Iterable, Mapping
from enum import Enum, auto

from msgspec import Struct

from smeg.messages import ResolverKind, ShortNameClash, ShortNameOwner

FORGET_AFTER = 60.0
"""Seconds after which the owner of a name is forgotten if no member has the name. At a start, the meshes need a moment
to load their members."""
RESOLVER = ""
"""The owner of a name that the host's resolver knew, if the file does not say which `ResolverKind` it was."""
LOCAL_NETWORK = "local-network"
"""The owner of a name that appeared while this host served DNS. Any other owner is a `ResolverKind` or a mesh's id."""
_NON_MESH_OWNERS = {
    **dict.fromkeys((RESOLVER, *ResolverKind), ShortNameOwner.RESOLVER),
    LOCAL_NETWORK: ShortNameOwner.LOCAL_NETWORK,
}


class Lookup(Enum):
    """The answer of the host's resolver about a short name."""

    FREE = auto()
    KNOWN = auto()
    """The name resolves to an address outside the meshes."""
    TAILNET = auto()
    """Like `KNOWN`, but all these addresses are in Tailscale's ranges, which a LAN may use too."""
    UNCLEAR = auto()
    """The resolver does not answer, or it answers every name alike, as a captive portal does."""


class Tailscale(Enum):
    """Tailscale's presence on this host, judged by its program and its interface."""

    ABSENT = auto()
    PARTIAL = auto()
    """Only one of them. It is stopped, or it runs in a container, where its removal cannot be told from a stop."""
    RUNNING = auto()


class MemberName(Struct, frozen=True):
    label: str
    mesh: str
    long: str
    """The FQDN, such as `web.home.smeg`, which always works."""


class Assignment(Struct, frozen=True):
    assigned: Mapping[str, MemberName]
    """The short names that resolve to members."""
    clashes: tuple[ShortNameClash, ...]

    def undecided(self, labels: Iterable[str]) -> frozenset[str]:
        """The labels that are neither short names nor clashes yet."""
        return frozenset(labels).difference(self.assigned, (clash.label for clash in self.clashes))


class ShortNameOwners:
    def __init__(self, remembered: Mapping[str, str], overrules_resolver: bool) -> None:
        """`overrules_resolver`: whether a member's short name takes precedence over the resolver, as in the hosts file.
        If not, a name with two owners would resolve to either by chance, so the member gives it up."""
        self.remembered = dict(remembered)
        """The owner of each short name, as it is saved: the id of a mesh, or a key of `_NON_MESH_OWNERS`."""
        self._overrules_resolver = overrules_resolver
        self._unused_since: dict[str, float] = {}

    @property
    def is_settled(self) -> bool:
        """Whether no unused name is waiting to be forgotten, so that no timer is needed."""
        return not self._unused_since

    def release_magic_dns_names(self, lookups: Mapping[str, Lookup]) -> None:
        """Call this while Tailscale is `ABSENT`. Its names count as new once the resolver denies knowing them."""
        for label, lookup in lookups.items():
            if lookup is Lookup.FREE and self.remembered.get(label) == ResolverKind.MAGIC_DNS:
                del self.remembered[label]

    def decide(
        self,
        names: Iterable[MemberName],
        lookups: Mapping[str, Lookup],
        now: float,
        serves_dns: bool = False,
        tailscale: Tailscale = Tailscale.ABSENT,
    ) -> Assignment:
        """Assign owners to the names. A new name that is not in `lookups` yet stays undecided. If several meshes have a
        new name, the first gets it. `serves_dns`: whether this host serves its hosts file to other machines."""
        names = list(names)
        self._forget_unused(names, now)
        assigned: dict[str, MemberName] = {}
        clashes = []
        for name in names:
            lookup = lookups.get(name.label)
            owner = self._assign_owner(name, lookup, serves_dns, tailscale)
            if owner == name.mesh:
                assigned[name.label] = name
            if (winner := _clash_winner(name, owner, lookup)) is not None:
                clashes.append(ShortNameClash(name.label, name.long, owner=winner))
        return Assignment(assigned, tuple(clashes))

    def _assign_owner(
        self, name: MemberName, lookup: Lookup | None, serves_dns: bool, tailscale: Tailscale
    ) -> str | None:
        """Record the owner of a short name if it can be decided now. Returns the owner, if there is one."""
        owner = self.remembered.get(name.label)
        is_new = owner is None
        goes_to_resolver = is_new or owner in (RESOLVER, *ResolverKind) or not self._overrules_resolver
        if lookup in (Lookup.KNOWN, Lookup.TAILNET) and goes_to_resolver:
            self.remembered[name.label] = _resolver_kind(owner, lookup, tailscale)
        elif serves_dns and is_new:
            self.remembered[name.label] = LOCAL_NETWORK
        elif lookup is Lookup.FREE and is_new:
            self.remembered[name.label] = name.mesh
        return self.remembered.get(name.label)

    def _forget_unused(self, names: list[MemberName], now: float) -> None:
        """An owner is in use while its mesh has a member of that name, or, if it is no mesh, while any mesh has."""
        used = {name.label for name in names if self.remembered.get(name.label) in (name.mesh, *_NON_MESH_OWNERS)}
        self._unused_since = {label: self._unused_since.get(label, now) for label in self.remembered.keys() - used}
        for label, since in list(self._unused_since.items()):
            if now - since >= FORGET_AFTER:
                del self.remembered[label], self._unused_since[label]


def _resolver_kind(owner: str | None, lookup: Lookup | None, tailscale: Tailscale) -> str:
    """The next owner of a name that the resolver knows."""
    if lookup is Lookup.KNOWN or owner == ResolverKind.OTHER:
        return ResolverKind.OTHER
    if tailscale is Tailscale.RUNNING:
        return ResolverKind.MAGIC_DNS
    # A cached answer may outlast Tailscale, so it is no proof of another source.
    if owner in (RESOLVER, ResolverKind.MAGIC_DNS):
        return owner
    return ResolverKind.OTHER


def _clash_winner(name: MemberName, owner: str | None, lookup: Lookup | None) -> ShortNameOwner | None:
    """The winner of a contested name: `UNDECIDED` while the resolver's reply is unclear, None without a clash."""
    if owner is None:
        return ShortNameOwner.UNDECIDED if lookup is Lookup.UNCLEAR else None
    if owner == name.mesh:
        return ShortNameOwner.MEMBER if lookup in (Lookup.KNOWN, Lookup.TAILNET) else None
    return _NON_MESH_OWNERS.get(owner, ShortNameOwner.OTHER_MESH)
