"""Lists the machines, tokens, admin roles and reaches that have an owner, from the inventory of access."""

from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.directory import MemberDirectory
from smeg.acl.bindings import Holders
from smeg.acl.reach_binding import voided_reaches
from smeg.commands.owners import (
    OWNED_MACHINES,
    ExpiryGrant,
    OwnedMachine,
    OwnedMachines,
    OwnedMachinesRequest,
    OwnedReach,
    OwnedRole,
    OwnedToken,
)
from smeg.crdt.inventory import DeviceEntry, Entry, Inventory, NodeEntry
from smeg.documents.addresses import node_id
from smeg.documents.records import Member
from smeg.model.settings.owners import Owner, is_called, owners_of


@handles(OWNED_MACHINES)
def owned_machines(context: MeshContext, arguments: OwnedMachinesRequest) -> Change[OwnedMachines]:
    inventory = context.inventory
    is_wanted = partial(_is_wanted, arguments)

    def wanted[R: (OwnedRole, OwnedReach, OwnedToken)](rows: Iterable[R]) -> list[R]:
        return [row for row in rows if is_wanted(Owner(row["owner_id"], row["owner"]))]

    entries = [each for each in inventory.machines if arguments.get("departed") or not each.state.is_departed]
    if "owner" in arguments:  # An owner's id is a tag, which is quicker to test than the owners are to list.
        entries = [each for each in entries if arguments["owner"] in inventory.tags_of(each)]
    rows = _machine_rows(context, entries, is_wanted)
    machines = sorted(rows, key=lambda row: (row["name"], row["id"]))
    response = OwnedMachines(machines=machines, tokens=[], admin_roles=[], reaches=[], void_reach=[])
    if arguments.get("departed"):
        response["admin_roles"] = wanted(_former_owners_roles(inventory))
        response["reaches"] = wanted(_reach_rows(inventory))
        response["void_reach"] = voided_reaches(inventory.facts)
    if arguments.get("tokens"):
        response["tokens"] = wanted(_token_rows(context))
    return Change(response=response)


def _is_wanted(arguments: OwnedMachinesRequest, owner: Owner) -> bool:
    return arguments.get("owner", owner.id) == owner.id and is_called(owner, arguments.get("called", owner.id))


def _token_rows(context: MeshContext) -> Iterator[OwnedToken]:
    for token in sorted(context.inventory.open_tokens(context.wall()), key=lambda token: token.id):
        for owner in owners_of(token.tags):
            yield OwnedToken(id=token.id, owner=owner.name, owner_id=owner.id, tags=sorted(token.tags), ends=token.ends)


def _reach_rows(inventory: Inventory) -> Iterator[OwnedReach]:
    holders = Holders(inventory)
    for owner_id, items in sorted(inventory.facts.settings.reaches.items()):
        reach, gone = holders.reach_texts(items), holders.gone_texts(items)
        for owner in inventory.owners_in([owner_id]):
            yield OwnedReach(owner=owner.name, owner_id=owner.id, reach=reach, gone=gone)


def _former_owners_roles(inventory: Inventory) -> Iterator[OwnedRole]:
    """A present owner needs no row: the eviction of her machine ends its role."""
    for node, roles in inventory.admin_roles.items():
        entry = inventory.nodes.get(node)
        if entry is None:
            continue
        present_tags = inventory.tags_of(entry)
        former_owners = [owner for owner in inventory.owners_of_role(node) if owner.id not in present_tags]
        for key in dict.fromkeys(role.key for role in roles):
            for owner in former_owners:
                yield OwnedRole(key=node_id(key), name=entry.name, owner=owner.name, owner_id=owner.id)


def _machine_rows(
    context: MeshContext, entries: Iterable[Entry], is_wanted: Callable[[Owner], bool]
) -> Iterator[OwnedMachine]:
    """One row for each machine and each of its owners."""
    inventory = context.inventory
    directory = context.directory
    signers = cache(partial(_admins_by_certificate, directory))
    wanted_owners = cache(lambda tags: list(filter(is_wanted, inventory.owners_in(tags))))

    for entry in entries:
        for owner in wanted_owners(inventory.tags_of(entry)):
            row = _machine_row(inventory, entry, owner)
            if row["ends"] is not None and (admin := signers().get(_restriction_signer(inventory, entry))):
                row["granted"] = _expiry_grant(directory, admin, inventory.restriction_of(entry).since)
            yield row


def _machine_row(inventory: Inventory, entry: Entry, owner: Owner) -> OwnedMachine:
    return OwnedMachine(
        id=entry.id,
        name=entry.name,
        device=isinstance(entry, DeviceEntry),
        owner=owner.name,
        owner_id=owner.id,
        tags=sorted(inventory.tags_of(entry)),
        ends=inventory.restriction_of(entry).ends,
        state=entry.state.value,
    )


def _admins_by_certificate(directory: MemberDirectory) -> dict[bytes, Member | None]:
    holders = ((admin, directory.member_of(admin)) for admin in directory.admins)
    return {certificate: member for admin, member in holders for certificate in directory.certificates_of(admin)}


def _expiry_grant(directory: MemberDirectory, admin: Member, since: int) -> ExpiryGrant:
    is_own = admin.key == directory.own
    return ExpiryGrant(name=admin.record.name, self=is_own, online=is_own or directory.is_up(admin.key), at=since)


def _restriction_signer(inventory: Inventory, entry: Entry) -> bytes:
    """The hash of that admin's certificate. A member without a restriction of its own has that of its invitation."""
    if winner := inventory.facts.settings.merged_state(entry.restriction_setting).winner:
        return winner.change.id[0]
    return entry.member.certified.admin if isinstance(entry, NodeEntry) else b""
