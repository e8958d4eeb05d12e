"""Builds the notes of `status` about members that are offline.

An offline member is pruned (its host does not respond) or down (only its daemon does not). Laptops sleep, so that is
no fault. A member gets a note only if other machines depend on it.
"""

from collections.abc import Iterator

from actors.control.reports.paths.isolation import isolation_note
from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import node_id
from smeg.documents.certificates import Role
from smeg.documents.endpoints import may_be_public_ipv4
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import Problem
from smeg.model.devices.device_list import published_devices
from smeg.model.routes.advertisement_labels import advertised, originated_networks
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.problems.tunnels import MEMBERS_OFFLINE
from smeg.util.notation import first_few, series

RESUME_GRACE_SECONDS = 5.0
"""After a suspend or a network change, this node needs this long to learn which members have returned."""


def offline_member_notes(view: MeshView, own: NodeKey, now: float, *, is_own_fault: bool) -> list[Problem]:
    """Notes about offline members, and about those that are quarantined: cut off because their token was overused.
    `is_own_fault` means that a known fault of this host keeps all members from responding."""
    others = [member for key, member in view.table.items() if key != own]
    if own not in view.table or not others:
        return []
    if view.history.seconds_online(now) < RESUME_GRACE_SECONDS:
        return []

    offline = [member for member in others if view.history.stays_absent(member.key, now)]
    hears_nobody = view.is_isolated or (offline == others and not view.down)
    if hears_nobody:
        # Such a node cannot know which members are offline.
        is_suspicious = is_own_fault or any(_is_normally_online(view, view.table[own], member) for member in others)
        return [isolation_note(view)] if is_suspicious else []

    notes = list(_dependency_notes(view, offline)) if offline else []
    quarantined = first_few(member.record.name for member in view.quarantined)
    if quarantined:
        message = f"no traffic for {quarantined} in {view.name}: their token was used too often"
        notes.append(MEMBERS_OFFLINE.problem(message, "quarantine"))
    return notes


def _is_normally_online(view: MeshView, own: Member, member: Member) -> bool:
    """Whether the member looks like a server. In a LAN-only mesh, the server is usually the oldest peer."""
    is_older_peer = member.role is Role.PEER and member.certified.serial < own.certified.serial
    return is_older_peer or _is_public_peer(member) or any(_provided_functions(view, member))


def _dependency_notes(view: MeshView, offline: list[Member]) -> Iterator[Problem]:
    """Notes about the offline members that others need. Public peers count only if none of them is online."""
    online = [each for each in view.table.values() if view.state_of(each.key) == "alive"]
    online_names = {each.record.name for each in online}
    has_public_peer = any(map(_is_public_peer, online))
    missed_public_peers = set() if has_public_peer else {member.key for member in offline if _is_public_peer(member)}

    needed: dict[NodeKey, list[str]] = {}
    for member in offline:
        functions = list(_provided_functions(view, member))
        if member.key in missed_public_peers:
            functions.append("connections between networks")
        if not functions:
            continue
        is_replaced = member.key in view.pruned and member.record.name in online_names
        if is_replaced:
            yield _replaced_note(view, member, functions)
        else:
            needed[member.key] = functions

    pruned = {key: functions for key, functions in needed.items() if key in view.pruned}
    if pruned:
        public_peer = next((key for key in pruned if key in missed_public_peers), None)
        yield _pruned_note(view, pruned, public_peer)

    down = {key: functions for key, functions in needed.items() if key in view.down}
    if down:
        names = first_few(map(view.display_name, down))
        message = f"smeg-node does not answer on {names} in {view.name}, {_needed_for(down)}"
        yield MEMBERS_OFFLINE.problem(message, "daemon", names=names)


def _pruned_note(view: MeshView, functions: dict[NodeKey, list[str]], public_peer: NodeKey | None) -> Problem:
    names = first_few(map(view.display_name, functions))
    message = f"no answer from {names} in {view.name}, {_needed_for(functions)}"
    if public_peer is None:
        return MEMBERS_OFFLINE.problem(message, names=names)
    return MEMBERS_OFFLINE.problem(message, "internet", names=names, server=view.display_name(public_peer))


def _needed_for(functions: dict[NodeKey, list[str]]) -> str:
    verb = "are" if len(functions) > 1 else "is"
    all_functions = {function for provided in functions.values() for function in provided}
    return f"which {verb} needed for {series(sorted(all_functions))}"


def _replaced_note(view: MeshView, old: Member, functions: list[str]) -> Problem:
    """The note about an offline member whose name an online member has, as after a reinstallation."""
    name = old.record.name
    short_id = node_id(old.key)[:SHORT_ID_LENGTH]
    is_only_one = sum(view.record_name(key) == name for key in view.pruned) == 1
    message = (
        f"{name} ({short_id}) is offline in {view.name}, and another member has its name; "
        f"the offline one provided {series(sorted(functions))}"
    )
    old_name = name if is_only_one else short_id
    return MEMBERS_OFFLINE.problem(message, "replaced", name=name, mesh=view.name, old=old_name)


def _is_public_peer(member: Member) -> bool:
    """Whether other networks can connect to this member. IPv6 does not count: laptops have public addresses too."""
    record = member.record
    is_diallable = member.role is Role.PEER and record.diallable and not record.client
    return is_diallable and any(may_be_public_ipv4(endpoint.host) for endpoint in record.gossip)


def _provided_functions(view: MeshView, member: Member) -> Iterator[str]:
    """What other machines lose while this member is offline, in words."""
    annexes = view.facts.annexes.get(member.key, {})
    prefixes = advertised(annexes).keys()
    subnets = originated_networks(member.key, annexes)
    if DEFAULT_ROUTE in prefixes:
        yield "an exit node"
    if subnets or view.subnets_of(member.key):
        yield "shared subnets"
    if prefixes - {DEFAULT_ROUTE, *subnets}:
        yield "routes to other meshes"
    if published_devices(annexes):
        yield "devices"
    is_provider = any(member.key in each.providers for each in view.facts.settings.service_addresses.values())
    if member.record.profile.services or is_provider:
        yield "services"
