"""Translates between `user:ada`, which admins write, and the owner's tag, which they sign.

Signing binds the name to the owner's id, so nobody gains access by taking that name later. The signed `names` keep the
binding, by which the text is translated back.
"""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence

from smeg.acl.access import SAME_OWNER, Access, Names
from smeg.acl.entities import Entity
from smeg.acl.name_lookup import Diagnostics
from smeg.acl.parser import Rules
from smeg.model.settings import owners
from smeg.util.dns_labels import label_or_text, readable

PREFIX = "user:"
_SELF = f"{PREFIX}self"
_WORD = re.compile(r"(?<![\w-])(user:|tag:)([\w-]+)", re.IGNORECASE)


class UserLookup:
    """Binds each `user:NAME` in new rules to an owner's id. `current` has the bindings of the rules in force."""

    def __init__(self, rules: Rules, entities: Sequence[Entity], current: Names) -> None:
        self.ids: dict[str, tuple[str, ...]] = {}
        self.mistakes: Diagnostics = []
        self.rebound: list[str] = []
        """The names that now stand for another id than in the rules in force."""
        self.warnings: Diagnostics = []

        known = _owner_ids_by_name(entities)
        for name, line in rules.lines.items():
            if name.startswith(PREFIX):
                self._look_up(name, line, known[name], set(current.get(name, ())))

    def _look_up(self, name: str, line: int, known: set[str], current: set[str]) -> None:
        """Bind one name. `known` are the ids of the owners with that name, and `current` is its binding so far."""
        found = sorted(_best_ids(name, known, current))
        id_ = found[0]
        if len(found) > 1:
            self.mistakes.append((line, f"{name}: is several people; expected tag:{' or tag:'.join(found)}"))
        elif current and id_ not in current:
            self.rebound.append(name)
        if id_.startswith(owners.SIGNED_IN) and id_ not in current:
            self.warnings.append((line, f"{name}: now means {id_}; {owners.WHO_IS_WHO}"))
        self.ids[name] = (id_,)


def _owner_ids_by_name(entities: Sequence[Entity]) -> defaultdict[str, set[str]]:
    known: defaultdict[str, set[str]] = defaultdict(set)
    for entity in entities:
        if owner := owners.owner_of(entity.tags):
            known[PREFIX + owner.name].add(owner.id)
    known[_SELF] = {owners.SELF}
    return known


def _best_ids(name: str, known: set[str], current: set[str]) -> set[str]:
    if known & current:
        return known & current
    if known:
        return known
    if current:
        return current
    return {owners.NAMED + name.removeprefix(PREFIX)}


def with_owner_tags(text: str, names: Names) -> str:
    return _replace_words(text, _tags_by_user(names))


def with_user_names(text: str, names: Names) -> str:
    return _replace_words(text, {tag: _as_typed(user) for user, tag in _tags_by_user(names).items()})


def _as_typed(user: str) -> str:
    """The readable form, if `with_owner_tags` can translate that back."""
    return readable(user) if _WORD.fullmatch(readable(user)) else user


def owner_ids(names: Names) -> dict[str, str]:
    """The id to which each `user:NAME` is bound."""
    return {name: ids[0] for name, ids in names.items() if name.startswith(PREFIX) and ids}


def _tags_by_user(names: Names) -> dict[str, str]:
    return {name: f"tag:{id_}" for name, id_ in owner_ids(names).items()}


def _replace_words(text: str, words: Mapping[str, str]) -> str:
    if not words:
        return text

    def translate(match: re.Match[str]) -> str:
        prefix, name = match.groups()
        return words.get(prefix.lower() + label_or_text(name), match[0])

    return _WORD.sub(translate, text)


def misplaced_users(access: Access, rules: Rules) -> Diagnostics:
    """The mistakes in rules after `with_owner_tags`: `user:self` in a source or a test, and any remaining `user:`."""
    places = [(rule.line, rule.sources) for rule in rules.allow]
    places += [(test.line, (test.source, test.destination)) for test in rules.tests]

    mistakes: Diagnostics = []
    for line, names in places:
        if SAME_OWNER in rules.lines and SAME_OWNER in access.leaves(names):
            mistakes.append((line, f"{_SELF}: means the source's owner; expected it only in the `to` of a rule"))
    for name, line in rules.lines.items():
        if name.startswith(PREFIX):
            mistakes.append((line, f"{name}: has blanks or escapes; expected {name}"))
    return mistakes
