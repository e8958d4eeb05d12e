"""Derives each person's *reach*: the destinations and ports to which her guest machines may connect.

Admins sign one setting for each owner id. Its value has the format of tags, and `tag_merging.py` merges it, so of
concurrent changes a removal wins. An item is one *entry* of that set, `DESTINATION PORT -`. If its destination is bound
to ids, it needs two: `DESTINATION PORT =` and `DESTINATION PORT = ID...`. Binding it to a new key leaves the first one
alone, and so does not undo a concurrent removal.

No item counts without the entry `~open`. Ending a reach removes that, and so wins over concurrently added items too.
"""

from collections.abc import Collection, Iterable, Mapping

from msgspec import Struct

from smeg.model.settings import owners
from smeg.model.settings.merged_state import MergedState
from smeg.model.settings.tag_merging import MergedTags, merge
from smeg.util.prefixes import parse_networks

PREFIX = "reach:"
MAX_ITEMS = 64
"""The limit for one person."""
_KEYWORDS = "tag", "site", "mesh", "user"
"""A machine with such a name needs brackets before a port, because `user:80` is a person."""
_ALL_PORTS = "*"
_UNBOUND = "-"
_BOUND = "="
_OPEN = "~open"
"""It sorts last, so its tombstone is kept if not all fit."""


class ReachItem(Struct, frozen=True, order=True):
    destination: str
    """As in the `to` of a signed rule, or `mesh:NAME`."""
    ids: tuple[str, ...] = ()
    """The machine or the prefixes for which `destination` stood when it was signed. Empty for other destinations."""
    port: str = ""
    """One word as in the `ports` of a rule. Empty for all traffic."""

    @property
    def name(self) -> str:
        """The destination as admins write it."""
        if self.destination.startswith(f"tag:{owners.NAMED}"):
            return "user:" + owners.name_in(self.destination.removeprefix("tag:"))
        return self.destination

    def __str__(self) -> str:
        """The item as `--reach` takes it."""
        name = self.name
        if not self.port:
            return name
        is_ipv6 = ":" in name and "/" in name
        return f"[{name}]:{self.port}" if is_ipv6 or name in _KEYWORDS else f"{name}:{self.port}"


def setting_name(owner_id: str) -> str:
    return PREFIX + owner_id


def owner_in(setting: str) -> str | None:
    """The inverse of `setting_name`. None for any other name."""
    owner_id = setting.removeprefix(PREFIX)
    return owner_id if setting.startswith(PREFIX) and owners.is_owner_id(owner_id) and owner_id.isprintable() else None


def person_in(setting: str) -> str:
    """The owner of a reach, for messages. A person who has signed in goes by her id."""
    return owners.name_in(owner_in(setting) or "")


def reaches_in(settings: Mapping[str, MergedState]) -> dict[str, frozenset[ReachItem]]:
    """By owner id. A person whose reach is empty is left out."""
    found = {}
    for name, state in settings.items():
        owner_id = owner_in(name)
        if owner_id is not None and (items := reach_of(state)):
            found[owner_id] = items
    return found


def reach_of(state: MergedState) -> frozenset[ReachItem]:
    return state.derive(_merged_items)


def overruled(state: MergedState) -> frozenset[ReachItem]:
    """The items, without their ids, that one admin has granted while another concurrently revoked them."""
    fields = (entry.split(" ") for entry in state.derive(_merged_entries).overruled)
    return frozenset(_item(*each[:2]) for each in fields if len(each) > 2)


def next_value(state: MergedState, items: Iterable[ReachItem]) -> bytes:
    """The value of a version that changes the reach to these items."""
    entries = {_OPEN}
    for item in items:
        subject = f"{item.destination} {item.port or _ALL_PORTS}"
        if item.ids:
            entries |= {f"{subject} {_BOUND}", " ".join((subject, _BOUND, *item.ids))}
        else:
            entries.add(f"{subject} {_UNBOUND}")
    return state.derive(_merged_entries).next_value(frozenset(entries), admission_id=None)


def ending_value(state: MergedState) -> bytes:
    """The value of a version that ends the reach. It removes `_OPEN` anew, even if that is absent."""
    merged = state.derive(_merged_entries)
    revoked = {entry: writes for entry, writes in merged.revoked.items() if entry != _OPEN}
    return MergedTags({**merged.granted, _OPEN: frozenset()}, revoked).next_value(frozenset(), admission_id=None)


def items_in(entries: Collection[str]) -> frozenset[ReachItem]:
    """An entry that cannot be read gives nothing."""
    if _OPEN not in entries:
        return frozenset()
    found = set()
    for entry in entries:
        match entry.split(" "):
            case [destination, port, kind] if kind == _UNBOUND:
                found.add(_item(destination, port))
            case [destination, port, kind, *ids] if ids and kind == _BOUND:
                if f"{destination} {port} {_BOUND}" in entries:
                    found.add(_item(destination, port, *ids))
    return frozenset(found)


def destinations_in(items: Iterable[ReachItem]) -> list[str]:
    """The destinations, and the ids to which they are bound."""
    return sorted({each for item in items for each in (item.destination, *item.ids)})


def subnets_in(items: Iterable[ReachItem]) -> list[str]:
    """The destinations that are addresses."""
    return sorted(set(map(str, parse_networks(item.destination for item in items if not item.ids))))


def as_texts(items: Iterable[ReachItem]) -> list[str]:
    return sorted(set(map(str, items)))


def _item(destination: str, port: str, *ids: str) -> ReachItem:
    return ReachItem(destination, ids, "" if port == _ALL_PORTS else port)


def _merged_entries(state: MergedState) -> MergedTags:
    return merge(state.concurrent, admission_id=None) or MergedTags({}, {})


def _merged_items(state: MergedState) -> frozenset[ReachItem]:
    return items_in(state.derive(_merged_entries).tags)
