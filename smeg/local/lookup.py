"""Resolves a name, alias, id prefix or mesh address to a node or device, for other commands and for `identify`.
Nodes that joined with an overused token are *quarantined*, but commands can still name them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from enum import IntEnum
from ipaddress import IPv6Address, ip_address
from typing import NamedTuple

from smeg.commands.members import IDENTIFY, IdentifyRequest, IdPrefixMatch
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.local.changes import Change
from smeg.local.command_handlers import handles
from smeg.local.context import MeshContext
from smeg.local.directory import MemberDirectory
from smeg.model.devices.device_list import Device
from smeg.model.devices.device_names import Devices, describe_device, device_candidates
from smeg.model.membership.name_resolution import (
    Candidate,
    NameResolver,
    ambiguous_name_error,
    canonical,
    describe_member,
    member_candidates,
    names_of,
    unknown_node,
)

_DeviceAddress = IPv6Address
_Match = NodeKey | _DeviceAddress


class _Rank(IntEnum):
    """The lowest rank wins an ambiguous name, so that an unlisted node never shadows one that `members` shows."""

    SHOWN = 0
    HIDDEN = 1
    """An offline ephemeral member, or a node whose access has expired."""
    FORGOTTEN = 2
    """Removed by `forget` until it returns. Admin keys, which `members` does not list either, share this rank."""
    GONE = 3


class FoundDevice(NamedTuple):
    primary_peer: NodeKey
    device: Device


def matching_nodes(directory: MemberDirectory, text: str) -> list[NodeKey]:
    """All nodes and admin keys that a text matches, including forgotten and former nodes. Raises `LocalError` if the
    text is a former member's name that happens to be a prefix of another node's id."""
    found = NameResolver(_named_nodes(directory)).meanings(text)
    _check_not_stale(directory, text, found)
    return found


def find_node(directory: MemberDirectory, text: str) -> NodeKey:
    """The only one of the `matching_nodes`. Raises `LocalError`."""
    found = matching_nodes(directory, text)
    _check_unique(directory, text, found, {})
    return found[0]


def find_node_or_device(context: MeshContext, text: str) -> NodeKey | FoundDevice:
    """Like `find_node`, but the text may also name a device. Raises `LocalError`."""
    directory, devices = context.directory, context.facts.devices
    candidates: list[Candidate[_Match]] = [*_named_nodes(directory), *device_candidates(devices, directory.members)]
    found = NameResolver(candidates).meanings(text)
    _check_not_stale(directory, text, found)
    _check_unique(directory, text, found, devices)
    if not isinstance(found[0], _DeviceAddress):
        return found[0]
    serving, device = devices[found[0]]
    return FoundDevice(device.primary_peer or serving, device)


@handles(IDENTIFY)
def identify(context: MeshContext, arguments: IdentifyRequest) -> Change[IdPrefixMatch]:
    """Say which other node a text matches by id prefix, for the user to confirm. None if a name or device matches."""
    directory, text = context.directory, arguments["node"]
    node = find_node_or_device(context, text) if arguments.get("devices") else find_node(directory, text)
    if isinstance(node, FoundDevice) or node == directory.own or _has_name(directory, node, text):
        return Change(response={"by_prefix": None})
    member = directory.all_members().get(node) or directory.forgotten.get(node)
    return Change(response={"by_prefix": {"node": node_id(node), "name": member.record.name if member else ""}})


def find_member(directory: MemberDirectory, text: str) -> Member:
    """The member that a text names, even a hidden or quarantined one. Raises `LocalError`."""
    return as_member(directory, text, find_node(directory, text))


def member_at(context: MeshContext, text: str) -> Member | None:
    """The current member with this IPv6 or IPv4 mesh address. None for any other text, which may still be a name."""
    try:
        address = ip_address(text)
    except ValueError:
        return None
    members = context.directory.all_members().values()
    return next((each for each in members if address in (each.address, context.facts.shown_ipv4(each.key))), None)


def as_member(directory: MemberDirectory, text: str, node: NodeKey) -> Member:
    """The member that was found for a text. Raises `LocalError` if the node is no longer a member."""
    if (member := directory.all_members().get(node)) is None:
        raise _not_a_member(directory, text, former=node_id(node))
    return member


def _not_a_member(directory: MemberDirectory, text: str, former: str, names: Iterable[str] = ()) -> LocalError:
    """The error says what became of the former member with the name or id `former`, or else suggests one of `names`."""
    explanation = directory.former_members.explain(former, directory.mesh_name)
    return explanation if explanation is not None else unknown_node(text, names=names)


def _named_nodes(directory: MemberDirectory) -> Iterable[Candidate[NodeKey]]:
    """Each known node once, with its lowest rank: the ranks descend, and later entries replace earlier ones."""
    in_order = (
        *(Candidate(key, node_id(key), (), _Rank.GONE) for key in directory.all_known_nodes()),
        *(Candidate(admin.key, node_id(admin.key), (), _Rank.FORGOTTEN) for admin in directory.admins),
        *member_candidates(directory.forgotten, _Rank.FORGOTTEN),
        *member_candidates({**directory.with_hidden, **directory.past_end}, _Rank.HIDDEN),
        *member_candidates({**directory.members, **directory.quarantined}, _Rank.SHOWN),
    )
    return {each.value: each for each in in_order}.values()


def _has_name(directory: MemberDirectory, node: NodeKey, text: str) -> bool:
    member = directory.all_members().get(node) or directory.forgotten.get(node)
    return member is not None and canonical(text) in names_of(member)


def _check_not_stale(directory: MemberDirectory, text: str, found: Collection[_Match]) -> None:
    """Refuse a former member's name, which may linger in a script, as an id prefix of another node."""
    if not found or not 0 < len(text) < SHORT_ID_LENGTH:
        return
    is_name = any(isinstance(each, _DeviceAddress) or _has_name(directory, each, text) for each in found)
    if not is_name and canonical(text) in directory.former_names():
        message = f"{canonical(text)!r} was the name of a former member of {directory.mesh_name}"
        raise LocalError("unknown-node", message, "to name a node by the beginning of its id, give more characters")


def _check_unique(directory: MemberDirectory, text: str, found: Collection[_Match], devices: Devices) -> None:
    if not found:
        known = (*member_candidates(directory.members), *device_candidates(devices, directory.members))
        names = (name for each in known for name in each.names)
        raise _not_a_member(directory, text, former=text, names=names)
    if len(found) > 1:
        nodes = {**directory.forgotten, **directory.all_members()}
        raise ambiguous_name_error(text, [_describe(directory, nodes, devices, each) for each in found])


def _describe(directory: MemberDirectory, nodes: Mapping[NodeKey, Member], devices: Devices, found: _Match) -> str:
    if isinstance(found, _DeviceAddress):
        return describe_device(devices, directory.members, found)
    if found not in nodes:
        return f"{node_id(found)[:SHORT_ID_LENGTH]} (no member)"
    return describe_member(nodes[found], directory.is_pruned(found) or found in directory.forgotten)
