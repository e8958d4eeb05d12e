"""The command `evict`: which nodes an eviction removes, and the documents that an admin signs for it.

The members that the evicted node had admitted stay, unless they joined with the same invitation as that node, or are in
quarantine: such a member may be the evicted node itself under another name. An admin may also evict all of them. The
command line and the API call these admitted members "guests".

The documents are saved and published like every `Change`. Then the same happens on every node, this one included:
`smeg/membership/core.py` checks them and passes them on, `smeg/membership/roster.py` drops the member, and
`MembersChanged` makes the WireGuard device actor remove its tunnel. The evicted node ends the mesh with the problem
`evicted`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from msgspec import Struct

from smeg.commands.members import EVICT, Evicted, EvictRequest, Guest
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import seal_lasting
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import MAX_LIST_ENTRIES, CertifiedNode, Member
from smeg.documents.removes import LastingEviction, NodeEviction, key_prefixes, read_as_eviction, seal_evict
from smeg.errors import LocalError
from smeg.local.admin.admins import remove_if_admin
from smeg.local.admin.evicting_devices import evict_device
from smeg.local.admin.invitations import usable_tokens
from smeg.local.admin.stale_references import stale_reference_warnings
from smeg.local.changes import Change
from smeg.local.command_handlers import handles
from smeg.local.context import MeshContext
from smeg.local.directory import MemberDirectory
from smeg.local.lookup import as_member, check_not_self, find_node_or_device

MAX_REASON_BYTES = 200


@handles(EVICT)
def evict(context: MeshContext, arguments: EvictRequest) -> Change[Evicted]:
    """Evict the node or static client with the name, alias or id `node`. A node that is an admin is removed as one.

    With `with_guests`, `node` may also be the id of a node that was evicted before.
    """
    directory = context.directory
    name = arguments["node"]
    reason = _printable(arguments.get("reason", "").encode()[:MAX_REASON_BYTES].decode("utf-8", "ignore"))
    with_admitted = arguments.get("with_guests") is True
    node = find_node_or_device(context, name)
    if isinstance(node, tuple):
        return evict_device(context, *node, reason)
    target = _target(directory, name, node, may_be_gone=with_admitted)
    named = [target] if target is not None else []
    if with_admitted:
        named += admitted_below(directory.all_members(), node, directory.own)
    evictions = _evictions(directory, named)
    documents: list[bytes] = []
    for effects in evictions:
        documents += [*_sign(context, effects, reason), *remove_if_admin(context, effects.target)]
    invites = {effects.target.certified.joined_with for effects in evictions}
    removed = [each for effects in evictions for each in (effects.target, *effects.removed)]
    response: Evicted = {
        "evicted": target.record.name if target is not None else name,
        "node": node_id(node),
        "tunnels": [wireguard_text(effects.target.certified.wireguard) for effects in evictions],
        "guests": _admitted_rows(evictions, node),
        "ended_tokens": [row["id"] for row in usable_tokens(context, invites)],
        "warnings": stale_reference_warnings(directory, removed, context.wall()),
        "changed": bool(documents),
    }
    return Change(documents=tuple(dict.fromkeys(documents)), response=response)


def _evictions(directory: MemberDirectory, named: list[Member]) -> list[EvictionEffects]:
    """The evictions to sign: one for each named member, and those that these make necessary."""
    evictions: dict[NodeKey, EvictionEffects] = {}
    waiting = deque(named)
    while waiting:
        member = waiting.popleft()
        if member.key not in evictions:
            effects = evictions[member.key] = effects_of_evicting(member, directory.with_hidden, directory.quarantined)
            # If an admin has renewed a member's certificate, it no longer depends on the node that had admitted the
            # member. Such a member needs an eviction of its own.
            waiting += [each for each in effects.removed if each.certified.parent is None]
    return list(evictions.values())


def _admitted_rows(evictions: list[EvictionEffects], node: NodeKey) -> list[Guest]:
    """For the answer: the members other than `node` that the evictions concern, and whether they stay."""
    removed = {each.key: each for effects in evictions for each in (effects.target, *effects.removed)}
    staying = {each.key: each for effects in evictions for each in effects.staying}
    return [
        {"node": node_id(member.key), "name": member.record.name, "stays": member.key not in removed}
        for member in sorted((removed | staying).values(), key=lambda member: member.record.name)
        if member.key != node
    ]


def _target(directory: MemberDirectory, name: str, node: NodeKey, may_be_gone: bool) -> Member | None:
    """The node to evict, if it is still in the mesh or was only forgotten. None for a node that `may_be_gone`, and has
    admitted some members. Raises `LocalError`."""
    check_not_self(directory, node)
    all_members = directory.all_members()
    if node in directory.forgotten:
        return directory.forgotten[node]
    if may_be_gone and node not in all_members and admitted_by(all_members, node):
        return None
    return as_member(directory, name, node)


def _sign(context: MeshContext, effects: EvictionEffects, reason: str) -> list[bytes]:
    """The admin's certificate, and the eviction twice: for release 1, and as a `LastingEviction`."""
    admin, seed = context.authority.admin()
    target = effects.target
    if len(effects.kept) > MAX_LIST_ENTRIES:
        message = (
            f"{target.record.name} has admitted {len(effects.kept)} members; an eviction can keep {MAX_LIST_ENTRIES}"
        )
        raise LocalError("too-many-admitted", message, "invite these members again first")
    mesh, wall = context.mesh, context.wall()
    by, certified = admin.document, target.certified
    kept = key_prefixes(effects.kept)
    all_kept = key_prefixes(effects.kept | effects.same_invite)
    document = seal_evict(mesh, target.key, certified.serial, by, seed, kept, reason, certified.joined_with, at=wall)
    # The eviction closes the node's invitation by listing all its users. If they are too many for the list, the
    # invitation stays open, and peers only refuse to admit more nodes with it.
    closed = len(all_kept) <= MAX_LIST_ENTRIES
    lasting = seal_lasting(mesh, read_as_eviction(document), by, seed, all_kept if closed else kept, closed, wall)
    signed = [by, document, lasting]
    if (earlier := _replaced_eviction(context.directory, target.key)) is not None:
        signed.append(seal_lasting(mesh, earlier, by, seed, earlier.staying, earlier.closed, wall))
    return [each.raw for each in signed]


def _replaced_eviction(directory: MemberDirectory, node: NodeKey) -> NodeEviction | None:
    """An earlier eviction of this node that a new one would replace, because it has no lasting form. Release 1 signs
    such evictions."""
    earlier = directory.facts.settings.documents.get(node)
    lasting = {each.invite for each in directory.documents(LastingEviction) if each.subject == node}
    return earlier if isinstance(earlier, NodeEviction) and earlier.invite not in lasting else None


def _printable(text: str) -> str:
    return "".join(character if character.isprintable() else "?" for character in text)


class EvictionEffects(Struct, frozen=True):
    target: Member
    staying: tuple[Member, ...]
    """The members that the evicted node had admitted and that stay, in the order of their keys."""
    removed: tuple[Member, ...]
    """The members that the evicted node had admitted and that are removed with it, in the same order."""
    kept: frozenset[NodeKey]
    """The keys of all `staying` members, and of nodes that have left since, if the credential of a member depends on
    them."""
    same_invite: frozenset[NodeKey]
    """Other nodes that stay although they joined with the same invitation as the evicted node."""


def admitted_by(all_members: Mapping[NodeKey, Member], node: NodeKey) -> list[Member]:
    """The members that this node has admitted itself."""
    return [member for _, member in sorted(all_members.items()) if member.certified.countersigner == node]


def admitted_below(all_members: Mapping[NodeKey, Member], node: NodeKey, own: NodeKey) -> list[Member]:
    """The members that this node has admitted, those that these have admitted, and so on. Leaves out the node `own` and
    all that it has admitted."""
    found: dict[NodeKey, Member] = {}
    unvisited = [node]
    while unvisited:
        admitted = admitted_by(all_members, unvisited.pop())
        new = [member for member in admitted if member.key not in found and member.key not in (own, node)]
        found.update({member.key: member for member in new})
        unvisited += [member.key for member in new]
    return [found[key] for key in sorted(found)]


def effects_of_evicting(
    target: Member, members: Mapping[NodeKey, Member], quarantined: Mapping[NodeKey, Member]
) -> EvictionEffects:
    """The effects on the others if only `target` is evicted."""
    all_members = {**members, **quarantined}
    # A node has several credentials if an admin has renewed its certificate. The members that it had admitted before
    # depend on the old one.
    credentials = {
        certified.credential: certified
        for member in all_members.values()
        for certified in member.certified.with_ancestors()
    }
    invite = target.certified.joined_with

    def depends_on_target(certified: CertifiedNode) -> bool:
        return any(each.countersigner == target.key for each in certified.with_ancestors())

    def is_trusted(certified: CertifiedNode) -> bool:
        return certified.node not in quarantined and (invite is None or certified.joined_with != invite)

    kept = {each.node for each in credentials.values() if each.countersigner == target.key and is_trusted(each)}
    # The eviction of a quarantined node makes room for others in quarantine. Any other eviction must release nobody.
    held_back = {} if target.key in quarantined else quarantined
    same_invite = {
        each.node
        for each in credentials.values()
        if invite is not None
        and each.invite == invite
        and each.node != target.key
        and each.node not in held_back
        and not depends_on_target(each)
    }
    admitted = admitted_by(all_members, target.key)
    staying = tuple(member for member in admitted if member.key in kept)
    removed = tuple(member for member in admitted if member.key not in kept)
    return EvictionEffects(target, staying, removed, frozenset(kept), frozenset(same_invite))
