"""Translates between `user:ada`, which admins write, and the owner's tag, which they sign.

Signing binds the name to the owner's id, so nobody gains access by taking that name later. The signed `names` keep the
binding, by which the text is translated back.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence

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
    """Binds each `user:NAME` in new rules to an owner's id. A name keeps its id in `current`, the bindings of the rules
    in force, unless it is in `rebind`. `ended` are the ids of evicted people."""

    def __init__(
        self, rules: Rules, entities: Sequence[Entity], current: Names, rebind: Collection[str], ended: Collection[str]
    ) -> None:
        self.ids: dict[str, tuple[str, ...]] = {}
        self.mistakes: Diagnostics = []
        self.warnings: Diagnostics = []
        self.rebound: list[str] = []
        """The names that now stand for another id than in the rules in force."""
        self.rebindable: list[str] = []
        """The names whose holder has no machine, while a namesake has one."""
        self._ended = ended

        known = _owner_ids_by_name(entities)
        for name, line in rules.lines.items():
            if name.startswith(PREFIX):
                self._look_up(name, line, known[name], current.get(name, ()), may_rebind=name in rebind)

    def _look_up(self, name: str, line: int, known: set[str], current: Sequence[str], *, may_rebind: bool) -> None:
        """Bind one name. `known` are the ids of the owners with that name, and `current` is its binding so far."""
        if current and not may_rebind:
            found = list(current)
        else:
            # An account from sign-on chooses its own name, so it gets none that was meant for somebody else.
            eligible = (each for each in known if may_rebind or not each.startswith(owners.SIGNED_IN))
            label = name.removeprefix(PREFIX)
            found = sorted(eligible) or [owners.id_in(label) or owners.next_id(label, self._ended)]
        id_ = found[0]
        self.ids[name] = (id_,)

        if len(found) > 1:
            choices = " or ".join(PREFIX + owners.unique_name(each) for each in found)
            self.mistakes.append((line, f"{name}: is several people; expected {choices}"))
        elif known and id_ not in known:
            self.rebindable.append(name)
            self.warnings.append((line, _namesake_warning(name, known)))
        elif id_ not in current:
            if current:
                self.rebound.append(name)
            if id_ in known and id_.startswith(owners.SIGNED_IN):
                self.warnings.append((line, f"{name}: now means {id_}; {owners.WHO_IS_WHO}"))


def _namesake_warning(name: str, namesakes: set[str]) -> str:
    namesake = min(namesakes)
    who = "the new person with this name"
    if namesake.startswith(owners.SIGNED_IN):
        who = f"the account {namesake}, which has chosen this name ({owners.WHO_IS_WHO})"
    return f"{name}: does not mean {who}; to change that, add --rebind {name}"


def _owner_ids_by_name(entities: Sequence[Entity]) -> defaultdict[str, set[str]]:
    known: defaultdict[str, set[str]] = defaultdict(set)
    for entity in entities:
        if owner := owners.owner_of(entity.tags):
            known[PREFIX + owner.name].add(owner.id)
    known[_SELF] = {owners.SELF}
    return known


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
