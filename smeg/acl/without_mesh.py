"""Checks access rules where no mesh is at hand, as in a CI job. A stand-in takes the place of every name in them.

Only a mesh knows which tags and owners a machine has. So the file's tests run twice: with machines that have none, and
with machines that have all. A test that fails both times fails in every mesh. One that fails once is *undecided*.
"""

from hashlib import blake2b
from ipaddress import IPv6Network
from typing import NamedTuple

from smeg.acl.entities import ID_LENGTH, INTERNET_ENTITY, Entity, Kind, as_network
from smeg.acl.guests import NON_GUESTS
from smeg.acl.name_lookup import Diagnostics
from smeg.acl.parser import ALL, INTERNET, PREFIXES, Rules, read
from smeg.acl.signed_rules import check, check_length, check_size
from smeg.documents.addresses import mesh_id, node_id, overlay_address
from smeg.documents.keys import NodeKey
from smeg.model.settings import owners
from smeg.util.replacing import replace

_MESH = mesh_id(bytes(32))


class CheckedWithoutMesh(NamedTuple):
    mistakes: Diagnostics
    warnings: Diagnostics


def check_without_mesh(text: str) -> CheckedWithoutMesh:
    """Raises `LocalError` if the rules are too long."""
    check_length(text)
    parsed = read(text)
    bare = _mistakes(text, parsed.rules, has_tags=False)
    has_tests = bool(parsed.rules.tests) and not parsed.mistakes
    tagged = _mistakes(text, parsed.rules, has_tags=True) if has_tests else bare

    failing_lines = {line for line, _ in bare} & {line for line, _ in tagged}
    undecided = sorted({line for line, _ in (*bare, *tagged)} - failing_lines)
    message = "tests: is not decided here, because it depends on the tags or the owners of machines"
    warnings = [*parsed.warnings, *((line, message) for line in undecided)]
    return CheckedWithoutMesh([each for each in bare if each[0] in failing_lines], sorted(warnings))


def _mistakes(text: str, rules: Rules, *, has_tags: bool) -> Diagnostics:
    tags = {name: tag for name in rules.lines if (tag := _tag_in(name))}
    # The tag of guests would take access away.
    all_tags = frozenset(tags.values()) - {owners.GUEST} if has_tags else frozenset()
    members = [_member(name, all_tags) for name in rules.lines if _is_machine(name, rules)]
    members += [_member(name, frozenset([tag])) for name, tag in tags.items()]
    members.append(_member("any other machine", frozenset()))
    exit_node = _member("an exit node", frozenset())
    entities = (*members, exit_node, replace(INTERNET_ENTITY, via=exit_node.via))

    mesh_names = (name.removeprefix("mesh:") for name in rules.lines if name.startswith("mesh:"))
    checked = check(text, entities, {mesh_id(_key(name)): name for name in mesh_names})
    if not checked.mistakes:
        check_size(checked.signed)
    return checked.mistakes


def _tag_in(name: str) -> str | None:
    kind, _, label = name.partition(":")
    if kind == "user" and label != "self":
        return owners.id_in(label) or owners.next_id(label, ended=())
    return label if kind == "tag" else None


def _is_machine(name: str, rules: Rules) -> bool:
    is_keyword = name in (ALL, INTERNET, NON_GUESTS) or name.startswith(PREFIXES)
    return not is_keyword and name not in rules.groups and as_network(name) is None


def _member(name: str, tags: frozenset[str]) -> Entity:
    key = _key(name)
    address = IPv6Network(overlay_address(_MESH, key))
    return Entity(Kind.MEMBER, node_id(key)[:ID_LENGTH], name, (address,), frozenset([key]), tags=tags)


def _key(name: str) -> NodeKey:
    return NodeKey(blake2b(name.encode(), digest_size=32).digest())
