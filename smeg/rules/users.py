"""Translates between `user:ada`, which admins write, and the owner's tag, which they sign.

Release 1.6 would drop a rule with `user:`. Signing also binds the name to the owner's id, so nobody gains access by
taking that name later. The signed `names` keep the binding, by which the text is translated back.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence

from smeg.dns_labels import label_or_text
from smeg.model.settings import owners
from smeg.rules.access import SAME_OWNER, Access, Names
from smeg.rules.entities import Entity
from smeg.rules.name_lookup import Diagnostics
from smeg.rules.parser import Rules

PREFIX = "user:"
_SELF = f"{PREFIX}self"
_WORD = re.compile(r"(?<![\w-])(user:|tag:)([\w-]+)", re.IGNORECASE)


class UserLookup:
    """The ids of the owners that new rules name. `current` has the bindings of the rules in force, which all stay
    with `keep_bindings`."""

    def __init__(self, rules: Rules, entities: Sequence[Entity], current: Names, keep_bindings: bool = False) -> None:
        self.ids: dict[str, tuple[str, ...]] = {}
        self.mistakes: Diagnostics = []
        self.rebound: list[str] = []
        self.warnings: Diagnostics = []
        known: defaultdict[str, set[str]] = defaultdict(set)
        for owner in filter(None, (owners.owner_of(entity.tags) for entity in entities)):
            known[PREFIX + owner.name].add(owner.id)
        known[_SELF] = {owners.SELF}
        for name, line in rules.lines.items():
            if name.startswith(PREFIX) and keep_bindings and current.get(name):
                self.ids[name] = tuple(current[name])
            elif name.startswith(PREFIX):
                self._look_up(name, line, known[name], set(current.get(name, ())))

    def _look_up(self, name: str, line: int, known: set[str], current: set[str]) -> None:
        found = sorted(known & current or known or current or [owners.NAMED + name.removeprefix(PREFIX)])
        if len(found) > 1:
            self.mistakes.append((line, f"{name}: is several people; expected tag:{' or tag:'.join(found)}"))
        elif current and found[0] not in current:
            self.rebound.append(name)
        if found[0].startswith(owners.SIGNED_IN) and found[0] not in current:
            self.warnings.append((line, f"{name}: now means {found[0]}; {owners.WHO_IS_WHO}"))
        self.ids[name] = (found[0],)


def with_owner_tags(text: str, names: Names) -> str:
    return _replace_words(text, _tags_by_user(names))


def with_user_names(text: str, names: Names) -> str:
    return _replace_words(text, {tag: user for user, tag in _tags_by_user(names).items()})


def owner_ids(names: Names) -> dict[str, str]:
    """The id to which each `user:NAME` is bound."""
    return {name: ids[0] for name, ids in names.items() if name.startswith(PREFIX) and ids}


def _tags_by_user(names: Names) -> dict[str, str]:
    return {name: f"tag:{id_}" for name, id_ in owner_ids(names).items()}


def _replace_words(text: str, words: Mapping[str, str]) -> str:
    return _WORD.sub(lambda old: words.get(old[1].lower() + label_or_text(old[2]), old[0]), text) if words else text


def misplaced_users(access: Access, rules: Rules) -> Diagnostics:
    """The mistakes in a translated text."""
    places = [(rule.line, rule.sources) for rule in rules.allow]
    places += [(test.line, (test.source, test.destination)) for test in rules.tests]
    misplaced = (line for line, names in places if SAME_OWNER in rules.lines and SAME_OWNER in access.leaves(names))
    untranslated = ((name, line) for name, line in rules.lines.items() if name.startswith(PREFIX))
    return [
        *((line, f"{_SELF}: means the source's owner; expected it only in the `to` of a rule") for line in misplaced),
        *((line, f"{name}: has blanks or escapes; expected {name}") for name, line in untranslated),
    ]
