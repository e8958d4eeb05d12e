"""Resolves a name or an id prefix that a user has typed, for all commands and files.

Members choose their names, aliases and device names, but not their ids, so ids take precedence:

1. A full id, or a prefix at least as long as `smeg-cli members` shows, matches only its owner.
2. A name matches all that have it. From `MIN_ID_PREFIX` characters on, it also matches as an id prefix.
3. A shorter text matches as an id prefix only if it is nobody's name.

Under rules 2 and 3, only the matches with the lowest `rank` count. Callers refuse a text that still has several.
"""

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Generic, NamedTuple, TypeVar

from smeg.commands.values import MIN_ID_PREFIX, SHORT_ID_LENGTH
from smeg.documents.addresses import NODE_ID_LENGTH, id_prefix_matcher, lowest_key_with_id, node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.util.dns_labels import label_or_text
from smeg.util.notation import abridged

MAX_CANDIDATES = 5
"""Matches of an ambiguous text that an error lists."""
_MAX_COMPARED_CHARACTERS = 64
_MIN_SIMILARITY = 0.65
"""From 0 to 1. This is enough for two swapped letters in a name of three."""
_WHOLE_ID = re.compile(r"[a-z2-7]{52}")
T_co = TypeVar("T_co", covariant=True)


class Candidate(NamedTuple, Generic[T_co]):  # noqa: UP046 - mypy would infer that it is invariant.
    value: T_co
    id: str
    """Empty if it has none. Ids may be truncated: a text is compared only up to the length of the longest one."""
    names: tuple[str, ...] = ()
    rank: int = 0  # The precedence among several matches: the lowest wins.


class NameResolver(Generic[T_co]):  # noqa: UP046
    """Indexes candidates by name and id. Id prefixes with fewer than `shortest` characters never match."""

    def __init__(self, candidates: Iterable[Candidate[T_co]], shortest: int = 1) -> None:
        self._shortest = shortest
        self._by_name: defaultdict[str, list[Candidate[T_co]]] = defaultdict(list)
        self._by_id: defaultdict[str, list[Candidate[T_co]]] = defaultdict(list)
        for each in candidates:
            self._by_id[each.id].append(each)
            for name in set(each.names) - {""}:
                self._by_name[name].append(each)
        self._ids = sorted(self._by_id.keys() - {""})
        self._id_length = max(map(len, self._ids), default=0)

    def names(self) -> Iterable[str]:
        return self._by_name.keys()

    def meanings(self, text: str) -> list[T_co]:
        """The values of the candidates that `text` matches, by the three rules above."""
        text = canonical(text)
        by_id = list(self._id_matches(text))
        by_name = self._by_name.get(text, [])

        is_long_id_prefix = bool(by_id) and len(text) >= SHORT_ID_LENGTH
        if is_long_id_prefix or _WHOLE_ID.fullmatch(text):
            return [each.value for each in by_id]

        if len(text) >= MIN_ID_PREFIX:
            found = by_name + [each for each in by_id if text not in each.names]
        else:
            found = by_name or by_id
        rank = min((each.rank for each in found), default=0)
        return [each.value for each in found if each.rank == rank]

    def _id_matches(self, text: str) -> Iterator[Candidate[T_co]]:
        if len(text) < self._shortest:
            return
        id_prefix = text[: self._id_length]
        at = bisect_left(self._ids, id_prefix)
        while at < len(self._ids) and self._ids[at].startswith(id_prefix):
            yield from self._by_id[self._ids[at]]
            at += 1


def canonical(text: str) -> str:
    return ".".join(map(label_or_text, text.lower().split(".")))


def owner_of_id(keys: Sequence[NodeKey], text: str) -> NodeKey | None:
    """The node that a text matches by rule 1, found by binary search in the sorted `keys`."""
    if len(text) < SHORT_ID_LENGTH:
        return None
    lowest = lowest_key_with_id(text)
    if lowest is None:
        return None
    at = bisect_left(keys, lowest)
    if at < len(keys) and id_prefix_matcher(text)(keys[at]):
        return keys[at]
    return None


def names_of(member: Member) -> tuple[str, ...]:
    alias = member.record.profile.alias
    return (member.record.name, alias) if alias else (member.record.name,)


def member_candidates(members: Mapping[NodeKey, Member], rank: int = 0) -> Iterator[Candidate[NodeKey]]:
    return (Candidate(key, node_id(key), names_of(member), rank) for key, member in members.items())


def members_resembling(members: Mapping[NodeKey, Member], text: str) -> dict[NodeKey, Member]:
    """The members that a text could match. For a single lookup, indexing only these is much faster."""
    name = canonical(text)
    has_id = id_prefix_matcher(name[:NODE_ID_LENGTH])
    return {key: member for key, member in members.items() if name in names_of(member) or has_id(key)}


def ambiguous_name_error(text: str, candidates: Sequence[str]) -> LocalError:
    """The error for a text with several matches. Each candidate has to show an id or an address."""
    listed = abridged(sorted(candidates), MAX_CANDIDATES)
    return LocalError("ambiguous-node", f"{text!r} could be any of {listed}", "use the id, or the address of a device")


def describe_member(member: Member, is_pruned: bool) -> str:
    return f"{member.record.name} {node_id(member.key)[:SHORT_ID_LENGTH]} ({'offline' if is_pruned else 'online'})"


def unknown_node(text: str, hint: str = "`smeg-cli members` lists them", names: Iterable[str] = ()) -> LocalError:
    """The error for a text without a match. Its hint suggests the most similar of `names`."""
    if not text:
        return LocalError("bad-argument", "no node was named", "give its name or the start of its id")
    return LocalError("unknown-node", f"no member is called {label_or_text(text)!r}", suggestion(text, names) + hint)


def suggestion(text: str, names: Iterable[str]) -> str:
    """A "did you mean" prefix for a hint, if one of the names is similar to the text. Otherwise empty."""
    typed = text.lower()[:_MAX_COMPARED_CHARACTERS]
    closest = get_close_matches(typed, set(names) - {text}, n=1, cutoff=_MIN_SIMILARITY)
    return f"did you mean {closest[0]}? " if closest else ""
