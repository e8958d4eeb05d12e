"""Resolves a name, alias, id prefix or mesh address to a node, a device or an owner, for other commands and `identify`.

The *inventory* lists every node and device with access, or that could regain it. Commands can name all, but one that
`smeg-cli members` omits never shadows one that it shows. An *owner* is the person to whom a machine belongs."""

from collections.abc import Collection, Iterable, Mapping
from ipaddress import IPv6Address, ip_address
from typing import Any, NamedTuple

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.directory import MemberDirectory
from smeg.commands.members import IDENTIFY, IdentifyRequest, IdPrefixMatch
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.former_members import former_member_error
from smeg.crdt.inventory import Inventory
from smeg.documents.addresses import NODE_ID_LENGTH, lowest_key_with_id, node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.devices.device_list import Device
from smeg.model.membership.access_state import LAST_RANK, State
from smeg.model.membership.name_resolution import (
    Candidate,
    NameResolver,
    ambiguous_name_error,
    canonical,
    describe_member,
    names_of,
    unknown_node,
)
from smeg.model.settings import owners
from smeg.model.settings.tags import parse_tags, requested_tags
from smeg.util.dns_labels import label_or_text

_DeviceAddress = IPv6Address
_Match = NodeKey | _DeviceAddress


class FoundDevice(NamedTuple):
    primary_peer: NodeKey
    device: Device


def matching_nodes(directory: MemberDirectory, text: str) -> list[NodeKey]:
    """All nodes and admin keys that a text matches, including forgotten and former nodes. Raises `LocalError` if the
    text is a former member's name that happens to be a prefix of another node's id."""
    inventory = directory.inventory
    found = NameResolver(_named_nodes(directory, inventory, text)).meanings(text)
    _check_not_stale(directory, inventory, text, found)
    return found


def find_node(directory: MemberDirectory, text: str) -> NodeKey:
    """The only one of the `matching_nodes`. Raises `LocalError`."""
    found = matching_nodes(directory, text)
    _check_unique(directory, directory.inventory, text, found)
    return found[0]


def find_node_or_device(context: MeshContext, text: str) -> NodeKey | FoundDevice:
    """Like `find_node`, but the text may also name a device. Raises `LocalError`."""
    directory = context.directory
    inventory = context.inventory
    devices = list(inventory.device_candidates())
    candidates: list[Candidate[_Match]] = [*_named_nodes(directory, inventory, text), *devices]
    found = NameResolver(candidates).meanings(text)
    _check_not_stale(directory, inventory, text, found)
    _check_unique(directory, inventory, text, found, devices)
    if not isinstance(found[0], _DeviceAddress):
        return found[0]
    entry = inventory.devices[found[0]]
    return FoundDevice(entry.peer, entry.device)


@handles(IDENTIFY)
def identify(context: MeshContext, arguments: IdentifyRequest) -> Change[IdPrefixMatch]:
    """Say which other node a text matches by id prefix, for the user to confirm. None if a name or device matches."""
    directory = context.directory
    inventory = context.inventory
    text = arguments["node"]
    node = find_node_or_device(context, text) if arguments.get("devices") else find_node(directory, text)

    if isinstance(node, FoundDevice) or node == directory.own or _has_name(inventory, node, text):
        return Change(response={"by_prefix": None})
    entry = inventory.nodes.get(node)
    return Change(response={"by_prefix": {"node": node_id(node), "name": entry.name if entry else ""}})


def find_member(directory: MemberDirectory, text: str) -> Member:
    """The member that a text names, even a hidden or quarantined one. Raises `LocalError`."""
    return as_member(directory, text, find_node(directory, text))


def member_at(context: MeshContext, text: str) -> Member | None:
    """The current member with this IPv6 or IPv4 mesh address. None for any other text, which may still be a name."""
    try:
        address = ip_address(text)
    except ValueError:
        return None
    for member in context.directory.all_members().values():
        if address in (member.address, context.facts.shown_ipv4(member.key)):
            return member
    return None


def as_member(directory: MemberDirectory, text: str, node: NodeKey) -> Member:
    """The member that was found for a text. Raises `LocalError` if the node is no longer a member."""
    if (member := directory.all_members().get(node)) is not None:
        return member
    if (entry := directory.inventory.nodes.get(node)) is not None:
        reason = "leave" if entry.state is State.LEFT else entry.state.value
        raise former_member_error(entry.name, reason, directory.mesh_name)
    raise _not_a_member(directory, text, former=node_id(node))


def as_known_node(directory: MemberDirectory, text: str, node: NodeKey) -> Member:
    """Like `as_member`, but it may also be a former member that could return."""
    entry = directory.inventory.nodes.get(node)
    return entry.member if entry is not None else as_member(directory, text, node)


def _not_a_member(directory: MemberDirectory, text: str, former: str, names: Iterable[str] = ()) -> LocalError:
    """The error says what became of the former member with the name or id `former`, or else suggests one of `names`."""
    explanation = directory.former_members.explain(former, directory.mesh_name)
    return explanation if explanation is not None else unknown_node(text, names=names)


def _named_nodes(directory: MemberDirectory, inventory: Inventory, text: str) -> Iterable[Candidate[NodeKey]]:
    """Each known node and admin key that `text` could mean, once. Those that the inventory lacks have only an id."""
    name = canonical(text)
    # Workflows such as `evict-owner` give whole ids, which need no search.
    whole = NodeKey(lowest_key_with_id(name) or b"")
    if whole in inventory.nodes and node_id(whole) == name:
        return inventory.node_candidates([whole])

    id_prefix = name[:NODE_ID_LENGTH]
    known = directory.all_known_nodes().union(inventory.nodes, (admin.key for admin in directory.admins))
    with_id = {key for key in known if node_id(key).startswith(id_prefix)}
    with_name = {key for key, entry in inventory.nodes.items() if name in names_of(entry.member)}

    # A later candidate replaces an earlier one for the same key.
    admin_keys = with_id.intersection(admin.key for admin in directory.admins)
    in_order = (
        *(Candidate(key, node_id(key), (), LAST_RANK) for key in sorted(with_id)),
        *(Candidate(key, node_id(key), (), State.FORGOTTEN.rank) for key in admin_keys),
        *inventory.node_candidates(sorted(inventory.nodes.keys() & (with_id | with_name))),
    )
    return {each.value: each for each in in_order}.values()


def _has_name(inventory: Inventory, node: NodeKey, text: str) -> bool:
    return node in inventory.nodes and canonical(text) in names_of(inventory.nodes[node].member)


def _check_not_stale(directory: MemberDirectory, inventory: Inventory, text: str, found: Collection[_Match]) -> None:
    """Refuse a former member's name, which may linger in a script, as an id prefix of another node."""
    is_short = 0 < len(text) < SHORT_ID_LENGTH
    if not found or not is_short:
        return
    is_name = any(isinstance(each, _DeviceAddress) or _has_name(inventory, each, text) for each in found)
    if not is_name and canonical(text) in directory.former_names():
        message = f"{canonical(text)!r} was the name of a former member of {directory.mesh_name}"
        raise LocalError("unknown-node", message, "to name a node by the beginning of its id, give more characters")


def _check_unique(
    directory: MemberDirectory,
    inventory: Inventory,
    text: str,
    found: Collection[_Match],
    devices: Iterable[Candidate[_Match]] = (),
) -> None:
    """Raises `LocalError` unless exactly one match was `found`."""
    if not found:
        candidates = (*inventory.node_candidates(inventory.nodes), *devices)
        best_ranked = (each for each in candidates if each.rank == 0)
        names = (name for each in best_ranked for name in each.names)
        raise _not_a_member(directory, text, former=text, names=names)
    if len(found) > 1:
        raise ambiguous_name_error(text, [_describe(directory, inventory, each) for each in found])


def _describe(directory: MemberDirectory, inventory: Inventory, found: _Match) -> str:
    if isinstance(found, _DeviceAddress):
        return inventory.devices[found].label
    if (entry := inventory.nodes.get(found)) is None:
        return f"{node_id(found)[:SHORT_ID_LENGTH]} (no member)"
    if entry.state is State.PRESENT:
        return describe_member(entry.member, directory.is_pruned(found))
    return f"{entry.label} ({entry.state})"


def owner_id(context: MeshContext, text: str) -> str:
    """The id of the person whom `--owner` means. Raises `LocalError`."""
    return owners.owner_tag(text, context.facts.settings.ended_owners)


def resolved_tags(context: MeshContext, arguments: Mapping[str, Any]) -> frozenset[str]:
    """The `tags` of a request, and those of its `owner`, who may have signed in. Raises `LocalError`.

    A person who signs in chooses her own name at the identity provider. So only her id can give her a machine."""
    tags = requested_tags(arguments, context.facts.settings.ended_owners)
    text = arguments.get("owner")
    if not text:
        return tags

    id_ = owner_id(context, text)
    names_by_id = dict(sorted(context.inventory.owners(context.wall())))
    label = label_or_text(text.removeprefix("user:"))
    namesakes = [] if owners.id_in(label) else [each for each, name in names_by_id.items() if name == label]
    if arguments.get("revoke"):
        return tags.union(namesakes)

    if id_.startswith(owners.SIGNED_IN):
        if id_ not in names_by_id:
            raise LocalError("unknown-owner", f"no owner has the id {id_}", "give the person's name to see the id")
        return parse_tags([*tags, owners.NAME + names_by_id[id_]])

    earlier = [each for each in namesakes if each != id_ and each.startswith(owners.NAMED)]
    if earlier:
        choices = " or ".join(map(owners.unique_name, earlier))
        hint = f"for that person, give --owner {choices}; otherwise --owner {owners.unique_name(id_)}"
        raise LocalError("ambiguous-owner", f"another person called {label} has a machine or an invitation", hint)
    if namesakes and id_ not in names_by_id:
        message = f"{names_by_id[namesakes[0]]} is the name of a person who has signed in"
        hint = f"for that person, give --owner {' or '.join(namesakes)}; for somebody else, choose another name"
        raise LocalError("ambiguous-owner", message, f"{hint}; {owners.WHO_IS_WHO}")
    return tags
