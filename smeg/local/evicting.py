"""The command `evict`: which nodes an eviction removes, and the documents that an admin signs for it.

The members that the evicted node had admitted stay, unless they joined with the same invitation as that node, or are in
quarantine: such a member may be the evicted node itself under another name. An admin may also evict all of them.

The documents are saved, and then go to the Membership actor in a `Publish`. From there they take the same path as on
every other node: `smeg/membership/core.py` takes them in and passes them on, `smeg/membership/roster.py` drops the
member, and `MembersChanged` makes `actors/device.py` remove its tunnel.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import ids_beginning, node_id
from smeg.documents.admin_documents import seal_lasting
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import MAX_ADMITTED, CertifiedNode, Member
from smeg.documents.removes import LastingEviction, NodeEviction, key_prefixes, read_as_eviction, seal_evict
from smeg.errors import LocalError
from smeg.local.admins import remove_if_admin
from smeg.local.context import MeshContext, Signed
from smeg.local.directory import MemberDirectory
from smeg.local.static_client_host import evict_static_client, find_static_client

MAX_REASON = 200
"""bytes."""


def evict(context: MeshContext, request: m.Request, now: float) -> list[Message]:
    """Evict a node or a static client."""
    name, reason = (str(request.arguments.get(argument, "")) for argument in ("node", "reason"))
    if (client := find_static_client(context.directory, context.mesh, name, context.wall())) is not None:
        return evict_static_client(context, client, request, now)
    documents, answer = _evict_node(context, name, reason, request.arguments.get("with_guests") is True)
    return context.saving.save_as_admin(documents, now, m.Reply(request.ticket, answer))


def _evict_node(context: MeshContext, name: str, reason: str, with_admitted: bool) -> Signed:
    """Evict the node with this name, alias or id. If it is an admin, it is removed as one, too.

    With `with_admitted`, `name` may also be the id of a node that was evicted before.
    """
    directory = context.directory
    node, target = _find(directory, name, with_admitted)
    evicted = [target] if target is not None else []
    if with_admitted:
        evicted += admitted_below(directory.everybody(), node, directory.own)
    affected = {member.key: member for member in evicted if member is not target}
    removed = set(affected)
    documents: list[bytes] = []
    for member in evicted:
        effects = effects_of_evicting(member, directory.members, directory.quarantined)
        documents += [*_sign(context, member, effects, reason), *remove_if_admin(context, member)]
        affected |= {each.key: each for each in (*effects.removed, *effects.staying)}
        removed |= {each.key for each in effects.removed}
        # If an admin has renewed a member's certificate, it no longer depends on the node that had admitted the member.
        # Such a member needs an eviction of its own, so it is added to the list of this loop.
        evicted += [each for each in effects.removed if each.certified.parent is None and each not in evicted]
    return tuple(dict.fromkeys(documents)), {
        "evicted": target.record.name if target is not None else name,
        "node": node_id(node),
        "tunnels": [wireguard_text(member.certified.wireguard) for member in evicted],
        # This is the word of the command line and the API for the members that a node has admitted.
        "guests": [
            {"node": node_id(member.key), "name": member.record.name, "stays": member.key not in removed}
            for member in sorted(affected.values(), key=lambda member: member.record.name)
            if member.key != node
        ],
    }


def _find(directory: MemberDirectory, name: str, may_be_gone: bool) -> tuple[NodeKey, Member | None]:
    """The key of the node to evict, and the node itself if it is still in the mesh."""
    try:
        target = directory.find_other(name)
    except LocalError as error:
        gone = _former_countersigner(directory, name) if may_be_gone and error.problem.code == "unknown-node" else None
        if gone is None:
            raise
        return gone, None
    return target.key, target


def _former_countersigner(directory: MemberDirectory, id_prefix: str) -> NodeKey | None:
    """A node that is no longer a member, but has admitted some members."""
    everybody, id_matches = directory.everybody(), ids_beginning(id_prefix)
    countersigners = {member.certified.countersigner for member in everybody.values()}
    found = [key for key in countersigners if key is not None and id_matches(key) and key not in everybody]
    return found[0] if len(found) == 1 else None


def _sign(context: MeshContext, target: Member, effects: EvictionEffects, reason: str) -> list[bytes]:
    """The admin's certificate, and the eviction twice: for release 1, and as a `LastingEviction`."""
    admin, seed = context.authority.admin()
    if len(effects.kept) > MAX_ADMITTED:
        message = f"{target.record.name} has admitted {len(effects.kept)} members; an eviction can keep {MAX_ADMITTED}"
        raise LocalError("too-many-admitted", message, "invite these members again first")
    mesh, wall, by, certified = context.mesh, context.wall(), admin.document, target.certified
    kept, all_kept = key_prefixes(effects.kept), key_prefixes(effects.kept | effects.same_invite)
    reason = _printable(reason.encode()[:MAX_REASON].decode("utf-8", "ignore"))
    document = seal_evict(mesh, target.key, certified.serial, by, seed, kept, reason, certified.joined_with, at=wall)
    # If too many nodes have joined with the invitation to list them all, peers only refuse new ones.
    closed = len(all_kept) <= MAX_ADMITTED
    lasting = seal_lasting(mesh, read_as_eviction(document), by, seed, all_kept if closed else kept, closed, wall)
    signed = [by, document, lasting]
    if (earlier := _replaced_eviction(context.directory, target.key)) is not None:
        signed.append(seal_lasting(mesh, earlier, by, seed, earlier.staying, earlier.closed, wall))
    return [each.raw for each in signed]


def _replaced_eviction(directory: MemberDirectory, node: NodeKey) -> NodeEviction | None:
    """An earlier eviction of this node that a new one would replace, because it has no lasting form. Release 1 signs
    such evictions."""
    earlier = directory.admin_documents.get(node)
    lasting = {each.invite for each in directory.documents(LastingEviction) if each.subject == node}
    return earlier if isinstance(earlier, NodeEviction) and earlier.invite not in lasting else None


def _printable(text: str) -> str:
    return "".join(character if character.isprintable() else "?" for character in text)


@dataclass(frozen=True, slots=True)
class EvictionEffects:
    staying: tuple[Member, ...]
    """The members that the evicted node had admitted and that stay, in the order of their keys."""
    removed: tuple[Member, ...]
    """The members that the evicted node had admitted and that are removed with it, in the same order."""
    kept: frozenset[NodeKey]
    """The keys of all `staying` members, and of nodes that have left since, if the credential of a member depends on
    them."""
    same_invite: frozenset[NodeKey]
    """Other nodes that stay although they joined with the same invitation as the evicted node."""


def admitted_by(everybody: Mapping[NodeKey, Member], node: NodeKey) -> list[Member]:
    """The members that this node has admitted itself."""
    return [member for _, member in sorted(everybody.items()) if member.certified.countersigner == node]


def admitted_below(everybody: Mapping[NodeKey, Member], node: NodeKey, own: NodeKey) -> list[Member]:
    """The members that this node has admitted, those that these have admitted, and so on. Leaves out the node `own` and
    all that it has admitted."""
    found: dict[NodeKey, Member] = {}
    unvisited = [node]
    while unvisited:
        admitted = admitted_by(everybody, unvisited.pop())
        new = [member for member in admitted if member.key not in found and member.key not in (own, node)]
        found.update({member.key: member for member in new})
        unvisited += [member.key for member in new]
    return [found[key] for key in sorted(found)]


def effects_of_evicting(
    target: Member, members: Mapping[NodeKey, Member], quarantined: Mapping[NodeKey, Member]
) -> EvictionEffects:
    """The effects on the others if only `target` is evicted."""
    everybody = {**members, **quarantined}
    # A node has several credentials if an admin has renewed its certificate. The members that it had admitted before
    # depend on the old one.
    credentials = {
        certified.credential: certified
        for member in everybody.values()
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
    admitted = admitted_by(everybody, target.key)
    staying = tuple(member for member in admitted if member.key in kept)
    removed = tuple(member for member in admitted if member.key not in kept)
    return EvictionEffects(staying, removed, frozenset(kept), frozenset(same_invite))
