"""Handles `evict`: computes which nodes an eviction removes, and signs the documents for it.

A member *admits* a joining node by countersigning its certificate. The members that the evicted node had admitted
("guests" in the CLI and the API) stay, unless they used the same invitation token or are *quarantined* (they joined
with an overused token): such a member may be the evicted node under another name. With `with_guests`, all are evicted.
Forgotten ones stay, too, as far as the eviction's list has room.
Everything in the inventory of access can be evicted, also a node that has left.

Every node then verifies and forwards the documents (`actors/membership/core.py`), drops the member
(`smeg/crdt/roster.py`) and removes its tunnel. The evicted node stops the mesh with the problem `evicted`.
"""

from collections import deque
from collections.abc import Collection, Iterable, Mapping

from msgspec import Struct

from actors.mesh.admin.admin_removal import role_removals
from actors.mesh.admin.evicting_devices import evict_device
from actors.mesh.admin.invitations import usable_tokens
from actors.mesh.admin.stale_references import stale_reference_warnings
from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.devices.lost_devices import devices_failing_over_to, devices_of
from actors.mesh.directory import MemberDirectory
from actors.mesh.lookup import FoundDevice, as_known_node, find_node_or_device
from smeg.commands.members import EVICT, Evicted, EvictRequest, Guest
from smeg.commands.values import ProblemRow, problem_row
from smeg.crdt.inventory import Inventory
from smeg.documents.addresses import node_id
from smeg.documents.admin_documents import seal_evict, seal_permanent_eviction
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import MAX_LIST_ENTRIES, CertifiedNode, Member
from smeg.documents.removes import NodeEviction, PermanentEviction, key_prefixes, read_as_eviction
from smeg.errors import LocalError, Problem
from smeg.model.membership.delivery import Delivery
from smeg.util.notation import first_few

MAX_REASON_BYTES = 200


@handles(EVICT)
def evict(context: MeshContext, arguments: EvictRequest) -> Change[Evicted]:
    """Evict the node or device with the name, alias or id `node`. An evicted admin also loses that role.

    With `with_guests`, `node` may also be the id of a node that was evicted before.
    """
    directory = context.directory
    name = arguments["node"]
    reason = _printable_reason(arguments.get("reason", ""))
    with_admitted = arguments.get("with_guests") is True
    node = find_node_or_device(context, name)
    if isinstance(node, FoundDevice):
        return evict_device(context, node.primary_peer, node.device, reason)

    target = _find_target(directory, name, node, may_be_gone=with_admitted)
    inventory = context.inventory
    targets = [target] if target is not None else []
    if with_admitted:
        targets += admitted_transitively(_all_nodes(inventory), node, directory.own)

    evictions = _plan_evictions(directory, targets)
    documents: list[bytes] = []
    for effects in evictions:
        documents += _sign_eviction(context, inventory, effects, reason)

    evicted = dict.fromkeys((node, *(effects.target.key for effects in evictions)))
    removals = [each for key in evicted for each in role_removals(context, key)]
    for removal in removals:
        documents += removal.documents

    invites = {effects.target.certified.joined_with for effects in evictions}
    ended_tokens = [row["id"] for row in usable_tokens(context, invites)]
    ended_tokens += [token for each in removals for token in each.cancelled_tokens if token not in ended_tokens]
    removed = _removed_members(evictions)
    response: Evicted = {
        "evicted": target.record.name if target is not None else name,
        "node": node_id(node),
        "tunnels": [wireguard_text(effects.target.certified.wireguard) for effects in evictions],
        "guests": _admitted_rows(evictions, node, directory.own),
        "ended_tokens": ended_tokens,
        "valid_tokens": [],
        "warnings": stale_reference_warnings(directory, removed) + _lost_devices(inventory, removed),
        "changed": bool(documents),
    }
    losing_access = tuple(sorted({node, *(member.key for member in removed)}))
    delivery = Delivery(f"the eviction of {response['evicted']}", losing_access)
    return Change(documents=tuple(dict.fromkeys(documents)), response=response, delivery=delivery)


def _printable_reason(text: str) -> str:
    """Cut to `MAX_REASON_BYTES`, without a partial character at the end."""
    shortened = text.encode()[:MAX_REASON_BYTES].decode("utf-8", "ignore")
    return "".join(character if character.isprintable() else "?" for character in shortened)


def _removed_members(evictions: list[EvictionEffects]) -> list[Member]:
    return [member for effects in evictions for member in (effects.target, *effects.removed)]


def _lost_devices(inventory: Inventory, removed: list[Member]) -> list[ProblemRow]:
    problems = []
    if names := devices_of(inventory, removed):
        message = f"these devices have lost their peer, and so their access: {first_few(names)}"
        hint = "`smeg-cli device renew NAME --peer NEW` moves one with tags or an owner; add the others again"
        problems.append(Problem("peer-evicted", message, hint))
    if names := devices_failing_over_to(inventory, removed):
        message = f"these devices still ask their evicted spare for names, which it can forge: {first_few(names)}"
        problems.append(Problem("spare-evicted", message, "run `smeg-cli device renew NAME` for each"))
    return list(map(problem_row, problems))


def removed_with(directory: MemberDirectory, target: Member, with_admitted: bool) -> list[Member]:
    """All members that the eviction of `target` would remove."""
    targets = [target]
    if with_admitted:
        targets += admitted_transitively(_all_nodes(directory.inventory), target.key, directory.own)
    elif not admitted_by(directory.all_members(), target.key) and not admitted_by(directory.forgotten, target.key):
        return targets
    return _removed_members(_plan_evictions(directory, targets))


def _plan_evictions(directory: MemberDirectory, targets: list[Member]) -> list[EvictionEffects]:
    """The evictions to sign: one for each target, and any further ones that these require."""
    evictions: dict[NodeKey, EvictionEffects] = {}
    queue = deque(targets)
    members = directory.all_members()
    while queue:
        member = queue.popleft()
        if member.key not in evictions:
            effects = effects_of_evicting(member, members, directory.quarantined)
            effects = _with_forgotten(effects, directory)
            evictions[member.key] = effects
            # A renewed certificate has no `parent`, the admitting node, and so needs an eviction of its own.
            queue += [each for each in effects.removed if each.certified.parent is None]
    return list(evictions.values())


def _admitted_rows(evictions: list[EvictionEffects], node: NodeKey, own: NodeKey) -> list[Guest]:
    """For the response: the affected members other than `node`, and whether they stay."""
    removed = {each.key: each for each in _removed_members(evictions)}
    staying = {each.key: each for effects in evictions for each in effects.staying}
    return [
        {
            "node": node_id(member.key),
            "name": member.record.name,
            "stays": member.key not in removed,
            "self": member.key == own,
        }
        for member in sorted((removed | staying).values(), key=lambda member: member.record.name)
        if member.key != node
    ]


def check_not_self(directory: MemberDirectory, node: NodeKey) -> None:
    if node == directory.own:
        raise LocalError("evict-self", "this is the node itself", "use `smeg-cli leave-mesh`")


def _find_target(directory: MemberDirectory, name: str, node: NodeKey, may_be_gone: bool) -> Member | None:
    """The node to evict. None if only its admin role is left, or with `may_be_gone` only nodes that it had
    admitted. Raises `LocalError`."""
    check_not_self(directory, node)
    inventory = directory.inventory
    if node not in inventory.nodes:
        is_admin = node in inventory.admin_roles
        if is_admin or (may_be_gone and admitted_by(_all_nodes(inventory), node)):
            return None
    return as_known_node(directory, name, node)


def _all_nodes(inventory: Inventory) -> dict[NodeKey, Member]:
    return {key: entry.member for key, entry in inventory.nodes.items()}


def _sign_eviction(context: MeshContext, inventory: Inventory, effects: EvictionEffects, reason: str) -> list[bytes]:
    """The admin's certificate, the eviction, and a *permanent* copy that no later eviction of the node replaces."""
    admin, secret = context.authority.admin()
    target = effects.target
    count = len(effects.exempt_keys)
    if count > MAX_LIST_ENTRIES:
        message = f"{target.record.name} has admitted {count} members; an eviction can keep {MAX_LIST_ENTRIES}"
        raise LocalError("too-many-admitted", message, "invite these members again first")

    mesh = context.mesh
    wall = context.wall()
    by = admin.document
    invite = target.certified.joined_with
    # A backup may have taken the node back to an earlier membership.
    serial = max(each.serial for each in (target.certified, *inventory.memberships(target.key)))
    listed = effects.exempt_keys | effects.other_invite_users
    admitted, same_invite = _evicted_dependants(inventory, target, room=MAX_LIST_ENTRIES - len(listed))
    exempt = key_prefixes(effects.exempt_keys | admitted)
    sealed = seal_evict(mesh, target.key, serial, by, secret, staying=exempt, reason=reason, invite=invite, at=wall)

    # Closing the node's invitation requires a list of all its users. If they are too many, it stays open, and peers
    # only refuse to admit more nodes with it.
    with_invite_users = key_prefixes(listed | admitted | same_invite)
    closes_invite = len(with_invite_users) <= MAX_LIST_ENTRIES
    permanent_exempt = with_invite_users if closes_invite else exempt
    eviction = read_as_eviction(sealed)
    permanent = seal_permanent_eviction(mesh, eviction, by, secret, permanent_exempt, closed=closes_invite, at=wall)
    signed = [by, sealed, permanent]

    earlier = _replaced_eviction(context.directory, target.key)
    if earlier is not None:
        signed.append(seal_permanent_eviction(mesh, earlier, by, secret, earlier.staying, earlier.closed, at=wall))
    return [each.raw for each in signed]


def _evicted_dependants(inventory: Inventory, target: Member, room: int) -> tuple[set[NodeKey], set[NodeKey]]:
    """The evicted nodes that the target has admitted, and those that share its invitation. Their own evictions keep
    them out, and if those are undone, this one must not. The newest come first, as far as the list has `room`."""
    evictions = sorted(inventory.facts.settings.documents_of(NodeEviction), key=lambda each: -each.at)
    evicted = {each.subject: None for each in evictions if not inventory.memberships(each.subject)}
    credentials = [each for each in inventory.authority.credentials.values() if each.node in evicted]
    admitted = {each.node for each in credentials if _is_exempt(each, target)}
    same_invite = {each.node for each in credentials if _is_other_invite_user(each, target)}
    dependants = admitted | same_invite
    chosen = [node for node in evicted if node in dependants][: max(0, room)]
    return admitted.intersection(chosen), same_invite.intersection(chosen)


def _replaced_eviction(directory: MemberDirectory, node: NodeKey) -> NodeEviction | None:
    """A stored eviction of this node without a permanent copy, as 0.1.0 signed it. A new one would overwrite it."""
    earlier = directory.facts.settings.documents.get(node)
    preserved_invites = {each.invite for each in directory.documents(PermanentEviction) if each.subject == node}
    return earlier if isinstance(earlier, NodeEviction) and earlier.invite not in preserved_invites else None


class EvictionEffects(Struct, frozen=True):
    target: Member
    staying: tuple[Member, ...]
    """The members that the evicted node had admitted and that stay, in the order of their keys."""
    removed: tuple[Member, ...]
    """The members that the evicted node had admitted and that are removed with it, in the same order."""
    exempt_keys: frozenset[NodeKey]
    """The keys that the eviction lists: of `staying`, and of departed nodes in a member's certificate chain."""
    other_invite_users: frozenset[NodeKey]
    """Other nodes that stay although they joined with the same invitation as the evicted node."""


def admitted_by(all_members: Mapping[NodeKey, Member], node: NodeKey) -> list[Member]:
    return list(_by_key(each for each in all_members.values() if each.certified.countersigner == node))


def admitted_transitively(all_members: Mapping[NodeKey, Member], node: NodeKey, own: NodeKey) -> list[Member]:
    """The members that `node` has admitted, directly or transitively. Excludes `own` and its subtree."""
    found: dict[NodeKey, Member] = {}
    unvisited = [node]
    while unvisited:
        admitted = admitted_by(all_members, unvisited.pop())
        new = [member for member in admitted if member.key not in found and member.key not in (own, node)]
        found.update({member.key: member for member in new})
        unvisited += [member.key for member in new]
    return [found[key] for key in sorted(found)]


def effects_of_evicting(
    target: Member, all_members: Mapping[NodeKey, Member], quarantined: Collection[NodeKey]
) -> EvictionEffects:
    """Which of the nodes that `target` has admitted, or that share its invitation, stay and which are removed."""
    # A node has several certificates after a renewal. The members that it had admitted before depend on the old one.
    certificates = [each for member in all_members.values() for each in member.certified.with_ancestors()]
    countersigned = [each for each in certificates if each.countersigner == target.key]
    exempt = frozenset(each.node for each in countersigned if _is_exempt(each, target)).difference(quarantined)
    invite = target.certified.joined_with
    with_invite = [each for each in certificates if each.invite == invite] if invite is not None else []
    if countersigned:  # Otherwise the target is in no chain, as with any client.
        with_invite = [each for each in with_invite if _is_other_invite_user(each, target)]
    invite_users = frozenset(each.node for each in with_invite) - {target.key}
    # Evicting a quarantined node frees a use of its token. No other eviction may release a node from quarantine.
    if target.key not in quarantined:
        invite_users = invite_users.difference(quarantined)

    admitted = admitted_by(all_members, target.key) if countersigned else []
    staying = tuple(member for member in admitted if member.key in exempt)
    removed = tuple(member for member in admitted if member.key not in exempt)
    return EvictionEffects(target, staying, removed, exempt_keys=exempt, other_invite_users=invite_users)


def _with_forgotten(effects: EvictionEffects, directory: MemberDirectory) -> EvictionEffects:
    """Add the forgotten nodes that the evicted one has admitted."""
    target = effects.target
    exempt = _exempt_with_forgotten(effects, directory)
    staying = list(effects.staying)
    removed = list(effects.removed)
    for member in admitted_by(directory.forgotten, target.key):
        is_renewed = member.certified.parent is None  # Then it does not depend on the list.
        if member.key in exempt or (is_renewed and _is_exempt(member.certified, target)):
            staying.append(member)
        else:
            removed.append(member)
    return EvictionEffects(target, _by_key(staying), _by_key(removed), exempt, effects.other_invite_users)


def _exempt_with_forgotten(effects: EvictionEffects, directory: MemberDirectory) -> frozenset[NodeKey]:
    """Forgotten nodes get the room that members leave in the eviction's list, the newest first."""
    target = effects.target
    exempt = set(effects.exempt_keys)
    listed = exempt | effects.other_invite_users
    if len(listed) > MAX_LIST_ENTRIES:
        listed = set(exempt)  # The invitation stays open, so its users are not listed.

    for member in sorted(directory.forgotten.values(), key=lambda each: (-each.certified.serial, each.key)):
        ancestry = [each for each in member.certified.with_ancestors() if each.node not in directory.quarantined]
        if not any(_is_exempt(each, target) for each in ancestry):
            continue
        needed = {each.node for each in ancestry if _is_exempt(each, target) or _is_other_invite_user(each, target)}
        if len(listed) + len(needed - listed) <= MAX_LIST_ENTRIES:
            listed |= needed
            exempt |= needed
    return frozenset(exempt)


def _by_key(members: Iterable[Member]) -> tuple[Member, ...]:
    return tuple(sorted(members, key=lambda member: member.key))


def _is_exempt(certified: CertifiedNode, target: Member) -> bool:
    """Whether `target` has admitted this node, and not with its own invitation."""
    invite = target.certified.joined_with
    return certified.countersigner == target.key and (invite is None or certified.joined_with != invite)


def _is_other_invite_user(certified: CertifiedNode, target: Member) -> bool:
    """Whether another node got this unrenewed certificate by the same invitation, with `target` not in its chain."""
    if certified.invite is None or certified.invite != target.certified.joined_with or certified.node == target.key:
        return False
    return all(each.countersigner != target.key for each in certified.with_ancestors())
