"""Validates and encodes a mesh's access rules as admins sign them: the YAML text, and the ids of the nodes it names.

An *entity* is a member, a device or a network, and a *site* the location of a shared subnet (`entities.py`). A network
is `Kind.OUTSIDE` if rules name it but no member shares it, and a *part* if it lies within a shared subnet.

`check` binds a name to an id when the rules first use it, so a member gains nothing by taking that name later. `pack`
encodes the value of the signed setting, and `rules_of` decodes it on every member.

A member ignores each rule that it does not understand. That fails closed, because rules only allow.
"""

import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from functools import cached_property, lru_cache
from itertools import chain
from typing import Any

import orjson
from msgspec import Struct, field

from smeg.acl.access import SAME_OWNER, Access, Names, indexes
from smeg.acl.entities import Entity, Kind, Network, as_network, service_names
from smeg.acl.exit_checks import exit_mistakes
from smeg.acl.hints import misleading_characters
from smeg.acl.mentions import as_sites
from smeg.acl.name_lookup import MAX_GUESSES, Diagnostics, NameLookup
from smeg.acl.network_index import NetworkIndex
from smeg.acl.ownership import with_named_networks
from smeg.acl.parser import MAX_TEXT, VERSION, Rules, read
from smeg.acl.rule_tests import run_tests
from smeg.acl.users import UserLookup, misplaced_users, with_owner_tags, with_user_names
from smeg.config.foreign_files import detect_foreign_file
from smeg.config.yaml_diagnostics import LINE_BREAK
from smeg.documents.signed_settings import MAX_VALUE_BYTES, Setting
from smeg.errors import LocalError
from smeg.model.settings.owners import NAMED, is_reserved, name_in
from smeg.model.settings.rules_value import MAX_UNPACKED, end_of_trial
from smeg.util.dns_labels import label_or_text, readable
from smeg.util.public_addresses import has_public
from smeg.util.replacing import replace
from smeg.util.untrusted_json import parse_json

_OWNER_TAG = f"tag:{NAMED}"
_HEADROOM = 256
"""Characters of a text, and bytes of a value, that stay free for the version comment and for `until`."""


class SignedRules(Struct, frozen=True, dict=True):
    text: str | None
    """None if the mesh has no rules, which allows everything."""
    names: Names = field(default_factory=dict)
    until: int = 0
    """The end of a *trial* in Unix seconds, when the rules are rolled back unless an admin confirms them; else 0."""

    @cached_property
    def rules(self) -> Rules | None:
        return read(self.text).rules if self.text is not None else None

    @property
    def used_names(self) -> Iterable[str]:
        return self.rules.lines.keys() if self.rules is not None else ()

    @cached_property
    def uses_non_guests(self) -> bool:
        return Access(self.rules, self.names, ()).uses_non_guests

    @cached_property
    def uses_via(self) -> bool:
        return self.rules is not None and self.rules.uses_via

    @property
    def as_written(self) -> str | None:
        """The text for users, with `user:NAME` instead of the tags of owners."""
        return self.text and with_user_names(self.text, self.names)

    def with_bindings(self, bindings: Mapping[str, str]) -> SignedRules:
        """The same rules, with other ids for these names."""
        if not bindings:
            return self
        return replace(self, names={**self.names, **{name: (each,) for name, each in bindings.items()}})

    def numbered(self, version: int) -> SignedRules:
        """The same rules, with the version in a comment, by which `rules apply` detects a lost update. An existing
        comment keeps its place, so that all lines keep their numbers."""
        if self.text is None:
            return self
        comment = f"# version: {version}"
        lines = LINE_BREAK.split(self.text)
        positions = [i for i, line in enumerate(lines) if VERSION.fullmatch(line)]
        for i in positions:
            lines[i] = comment if i == positions[0] else ""
        text = "\n".join(lines).rstrip("\n")
        return replace(self, text=f"{text}\n" if comment in lines else f"{text}\n{comment}\n")

    def equals_but_for_version(self, other: SignedRules) -> bool:
        return self.without_version() == other.without_version()

    def extends(self, other: SignedRules) -> bool:
        """Whether these rules have all rules, groups and names of `other`, and so allow at least as much."""
        if self.rules is None or other.rules is None:
            return self.rules is None
        allowed = {(each.sources, each.destinations, each.services, each.via) for each in self.rules.allow}
        if any((each.sources, each.destinations, each.services, each.via) not in allowed for each in other.rules.allow):
            return False
        meanings = ((other.rules.groups, self.rules.groups), (other.names, self.names))
        return all(set(before[name]) <= set(after.get(name, ())) for before, after in meanings for name in before)

    def without_version(self) -> SignedRules:
        lines = (line for line in LINE_BREAK.split(self.text or "") if not VERSION.fullmatch(line))
        return self if self.text is None else replace(self, text="\n".join(lines).rstrip("\n"))

    def networks(self) -> dict[Network, str]:
        """The networks in the rules, each with its name there: a prefix, or `mesh:NAME`."""
        found: dict[Network, str] = {}
        for name in self.used_names:
            for text in self.names.get(name, (name,)):
                network = as_network(text)
                if network is not None:
                    found[network] = name
        return found

    def access(self, entities: Sequence[Entity]) -> Access:
        """The access by this ACL alone. Members enforce `EffectiveRules.access`."""
        entities = with_named_networks(entities, self.networks())
        return Access(self.rules, self.names, entities, lists_addresses=self.uses_non_guests)


NO_RULES = SignedRules(None)
DENY_ALL = SignedRules("")
AccessUnder = Callable[[SignedRules, Sequence[Entity]], Access]


def pack(signed: SignedRules, longest: int = MAX_VALUE_BYTES) -> bytes:
    """The value of the setting. Raises `LocalError` (`rules-too-long`)."""
    if signed.text is None:
        return b""
    # The signed format has the users apart from the other names.
    users = {name: ids for name, ids in signed.names.items() if name.startswith("user:")}
    names = {name: ids for name, ids in signed.names.items() if name not in users}
    content: dict[str, object] = {"text": signed.text, "names": names, "until": signed.until}
    if users:
        content["users"] = users

    value = zlib.compress(orjson.dumps(content), 9)
    if len(value) > longest:
        message = f"the rules take {len(value)} bytes, and {longest} fit"
        raise LocalError("rules-too-long", message, "name members by tags instead of one by one")
    return value


@lru_cache(maxsize=16)
def unpack(value: bytes) -> SignedRules:
    """The inverse of `pack`. Raises `ValueError`."""
    if not value:
        return NO_RULES
    try:
        match parse_json(zlib.decompressobj().decompress(value, MAX_UNPACKED)):
            case {"text": str(text), "names": dict(names), "until": int(until), **optional}:
                users: Any = optional.get("users", {})
                ids = {name: tuple(map(str, bound)) for name, bound in (names | users).items()}
                if not all(each.isprintable() for each in chain(ids, *ids.values())):
                    raise ValueError("a name or an id has a control character")
                return SignedRules(text, ids, end_of_trial(until))
    except (zlib.error, TypeError) as error:
        raise ValueError(str(error)) from error
    raise ValueError("these are not access rules")


def rules_of(setting: Setting | None) -> SignedRules:
    """The rules in a setting. An unreadable value denies everything, because it may have been meant to restrict."""
    try:
        return unpack(setting.value) if setting is not None else NO_RULES
    except ValueError:
        return DENY_ALL


class CheckedRules(Struct, frozen=True):
    signed: SignedRules
    mistakes: Diagnostics
    warnings: Diagnostics = field(default_factory=list)
    rebound: tuple[str, ...] = ()
    """The names that were given to another holder than in the current rules."""
    rebindable: tuple[str, ...] = ()
    """The names that stay with their holder, although another has them now."""


def check_size(signed: SignedRules) -> None:
    """Raises `LocalError` if the rules do not fit into a setting."""
    check_length(signed.text or "")  # The tags of owners are longer than their names.
    pack(signed, longest=MAX_VALUE_BYTES - _HEADROOM)


def check_length(text: str) -> None:
    longest = MAX_TEXT - _HEADROOM
    if len(text) > longest:
        raise LocalError("rules-too-long", f"the rules have {len(text)} characters", f"at most {longest} are read")


def check(
    text: str,
    entities: Sequence[Entity],
    meshes: Mapping[str, str],
    current: SignedRules = NO_RULES,
    former: Iterable[str] = (),
    access_under: AccessUnder = SignedRules.access,
    *,
    rebind: Collection[str] = (),
    ended: Collection[str] = (),
    invited: Collection[str] = (),
) -> CheckedRules:
    """Check the text of new rules. `meshes` maps the ids of this node's meshes to their names. `former` are ids of
    nodes that may no longer be among the entities. `access_under` resolves the rules for the file's tests. Names keep
    their holders in `current`, except those in `rebind`. `ended` are the ids of evicted people, and `invited` the tags
    of the people who have an open invitation."""
    if misleading := list(misleading_characters(text)):
        return CheckedRules(SignedRules(text), misleading)
    parsed = read(text)
    if parsed.mistakes and detect_foreign_file(text):  # It is no rules file at all.
        return CheckedRules(SignedRules(text), parsed.mistakes)

    users = UserLookup(parsed.rules, entities, current.names, rebind, ended)
    if users.ids and not parsed.mistakes:
        text = with_owner_tags(text, users.ids)
        parsed = read(text)
    lookup = NameLookup(parsed.rules, entities, meshes, current.names, former, rebind, current.used_names)
    escaped: Diagnostics = []
    if lookup.services and not parsed.mistakes:
        text = as_sites(text, lookup.services)
        parsed = read(text)
        for name in lookup.services & parsed.rules.lines.keys():
            escaped.append((parsed.rules.lines[name], f"{name}: has escapes; expected site:{name}"))
    signed = SignedRules(text, lookup.ids | users.ids)
    mistakes = sorted({*parsed.mistakes, *parsed.signing_errors, *lookup.mistakes, *users.mistakes, *escaped})
    if mistakes:
        return CheckedRules(signed, mistakes)

    access = access_under(signed, entities)
    # Only a text without other mistakes can be tested.
    findings = list(run_tests(access, parsed.rules))
    if signed.equals_but_for_version(current):
        # A script that applies its unchanged file keeps working after an upgrade.
        findings = [replace(each, fails=False) if each.is_other_protocol else each for each in findings]
    mistakes = [(each.line, each.message) for each in findings if each.fails]
    mistakes += _networks_with_members(access, parsed.rules) + misplaced_users(access, parsed.rules)
    mistakes += exit_mistakes(access, parsed.rules)
    explained = {f"tag:{users.ids[name][0]}" for name in users.rebindable}
    explained |= {f"tag:{tag}" for tag in invited}
    explained |= {f"site:{name}" for name in lookup.rebindable}
    warnings = [*parsed.warnings, *lookup.warnings, *_warnings(access, parsed.rules, explained)]
    warnings += [(each.line, each.message) for each in findings if not each.fails]

    mistakes = [(line, with_user_names(message, users.ids)) for line, message in sorted(mistakes)]
    warnings = [(line, with_user_names(message, users.ids)) for line, message in sorted(warnings)]
    rebound, rebindable = (*lookup.rebound, *users.rebound), (*lookup.rebindable, *users.rebindable)
    return CheckedRules(signed, mistakes, sorted([*warnings, *users.warnings]), rebound, rebindable)


def _networks_with_members(access: Access, rules: Rules) -> Diagnostics:
    """Mistakes: source networks that contain members' addresses. Such a rule does not allow these members, although
    its author may expect that."""
    if not access.of_kind(Kind.OUTSIDE):
        return []
    members = NetworkIndex((entity.real_prefix, entity) for entity in access.entities if entity.kind is Kind.MEMBER)

    def is_source_around_members(entity: Entity) -> bool:
        return entity.kind is Kind.OUTSIDE and entity.can_initiate and bool(members.inside(entity.real_prefix))

    around_members = access.where(is_source_around_members)
    mistakes: Diagnostics = []
    for rule in rules.allow:
        for index in indexes(access.bitmap(*rule.sources) & around_members):
            name = access.entities[index].name
            mistakes.append((rule.line, f"from: {name} contains members; expected names, or a network without them"))
    return mistakes


def _warnings(access: Access, rules: Rules, explained: Collection[str]) -> Diagnostics:
    """Warnings for names without effect. The labels in `explained` need none."""
    checks = _sources_that_cannot_connect, _unshared_subnets, _tags_in_other_spellings
    return [*_unknown_labels(access, rules, explained), *(found for check in checks for found in check(access, rules))]


def _sources_that_cannot_connect(access: Access, rules: Rules) -> Iterator[tuple[int, str]]:
    services = {f"site:{name}" for name in service_names(access.entities)}
    for rule in rules.allow:
        for name in rule.sources:
            sources = access.sources(name)
            if name in services:
                yield rule.line, f"{name}: a service opens no connections; its providers do"
            elif sources and not sources & access.initiators:
                reason = "machines there cannot open connections to members, unless it is shared both ways"
                yield rule.line, f"{name}: {reason}"


def _unknown_labels(access: Access, rules: Rules, explained: Collection[str]) -> Iterator[tuple[int, str]]:
    """Finds the tags and sites that nobody has."""
    known = {f"tag:{tag}" for tag in access.tags}
    known |= {f"site:{entity.site}" for entity in access.entities if entity.site}
    labels = (name for name in rules.lines if name.startswith(("tag:", "site:")) and name != SAME_OWNER)
    for number, name in enumerate(each for each in labels if each not in known and each not in explained):
        similar = _similar_names(name, known) if number < MAX_GUESSES else []
        suggestion = f"; did you mean {similar[0]}?" if similar else ""
        yield rules.lines[name], f"{name}: nobody has it now{suggestion}"


def _unshared_subnets(access: Access, rules: Rules) -> Iterator[tuple[int, str]]:
    in_mesh = access.where(lambda entity: entity.kind is not Kind.OUTSIDE)
    in_allow_rules = set(access.leaves(name for rule in rules.allow for name in (*rule.sources, *rule.destinations)))
    for name, line in rules.lines.items():
        network = as_network(name)
        if network is None or access.bitmap(name) & in_mesh:
            continue
        if not has_public(network):
            yield line, f"{name}: no member shares this subnet now"
        elif name in in_allow_rules:
            yield line, f"{name}: no member shares this subnet now; a rule cannot open a part of the internet"


def _similar_names(name: str, known: Collection[str]) -> list[str]:
    """The closest of the `known` tags and sites, if any, as an admin would write it."""
    if name.startswith(_OWNER_TAG):
        # The long common prefix would make all owners look alike.
        people = sorted(name_in(each.removeprefix("tag:")) for each in known if each.startswith(_OWNER_TAG))
        return [f"user:{each}" for each in get_close_matches(name_in(name.removeprefix("tag:")), people, n=1)]
    ordinary = sorted(each for each in known if not is_reserved(each.removeprefix("tag:")))
    return get_close_matches(name, ordinary, n=1)


def _tags_in_other_spellings(access: Access, rules: Rules) -> Iterator[tuple[int, str]]:
    """Finds non-ASCII tags that are not normalised, as 1.2 signed them. They match only after a new grant."""
    odd = {tag for tag in access.tags if label_or_text(tag) != tag}
    for entity in (each for each in access.entities if not odd.isdisjoint(each.tags)):
        normalised = {label_or_text(each) for each in entity.tags}
        for tag in normalised - entity.tags:
            name = f"tag:{tag}"
            if name in rules.lines:
                fix = f"run `smeg-cli grant {entity.name} --tag {readable(tag)}`"
                yield rules.lines[name], f"{name}: {entity.name} has it in a spelling that no rule matches; {fix}"
