"""Builds the rows of `members`, `device list` and `list-meshes`, and the advertised networks in `status`.

`smeg/commands/` documents the fields. `condition` is the `state` or "unreachable"; `presence` simplifies `state`.
In the JSON, `first_peer` is a device's primary peer, `warm` is a client's standby relay, and
`rights` are a member's permissions. `epoch` counts the leader's liveness rounds. `own` is this node, `now` is monotonic
seconds, and `wall` is Unix time. `view.table` has the members by key.
"""

from collections.abc import Collection, Mapping
from ipaddress import IPv4Address, IPv6Address
from typing import Literal

from actors.control.reports.members.device_files import DeviceFiles
from actors.control.reports.names.dns_names import NO_NAMES, DnsNames
from actors.control.reports.paths.path_reports import MemberPaths, PathReport
from actors.control.reports.routes.exits import advertises_exit
from actors.control.reports.routes.shares import ipv6_shares
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.shared.versions import version_of
from smeg.acl.bindings import Holders
from smeg.acl.reach_binding import voided_by_via
from smeg.commands.members import (
    AbsentMachine,
    Advertisements,
    DeviceRow,
    ExpiredMember,
    MemberList,
    MemberRow,
    MemberState,
    OtherAddresses,
    Owned,
    Presence,
    Traffic,
)
from smeg.commands.meshes import GuestLimits, MeshRow
from smeg.commands.node import OwnOffer
from smeg.commands.values import DnsName, NodeName
from smeg.crdt.inventory import DeviceEntry
from smeg.documents.addresses import node_id, overlay_address
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import Member
from smeg.model.devices.device_list import Device, spare_peer_of
from smeg.model.devices.handshake_reports import published_report
from smeg.model.devices.numbers import why_without_ipv4
from smeg.model.membership.published_ports import published_ports
from smeg.model.membership.role_reasons import role_reason
from smeg.model.permission_rows import grant_as_json
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.shares import Share
from smeg.model.settings.owners import has_owner, owner_of
from smeg.model.settings.tags import tags_of_device
from smeg.model.tunnels.interface import PeerStats
from smeg.util.dns_labels import label_or_text

_PRESENCE: Mapping[MemberState, Presence] = {"alive": "online", "daemon-down": "online", "pruned": "offline"}


def mesh_row(view: MeshView, own: NodeKey, names: DnsNames = NO_NAMES) -> MeshRow:
    member = view.table.get(own)
    leader = view.leader
    ipv4 = view.facts.shown_ipv4(own) if member is not None else None
    via, _standby = _relays(view, member) if member is not None else ([], None)
    devices = view.facts.devices.values()
    return {
        **view.reference,
        "interface": view.interface,
        "backend": view.backend,
        "wireguard_version": view.wireguard_version or None,
        "port": view.listen_port,
        **(names.at(member.address) if member is not None else DnsName()),
        "address": view.address,
        "ipv4": str(ipv4) if ipv4 is not None else None,
        **view.ipv4_conflict,
        "role": member.role.value if member is not None else "",
        "role_reason": _role_reason(view, member, own) if member is not None else "",
        "via": via,
        "members": len(view.table),
        "alive": view.alive_count,
        "online": view.alive_count + len(view.down),
        "devices": len(devices),
        "devices_online": sum(device_presence(view, peer, device) == "online" for peer, device in devices),
        "leader": node_id(leader) if leader is not None else None,
        "leader_name": view.display_name(leader) if leader is not None else "",
        "admins": view.admin_names,
        "epoch": view.epoch,
        "rules_trial_until": view.rules_trial_until or None,  # When unconfirmed access rules roll back.
        "state": view.state,
        "guest": _guest_limits(view, member) if member is not None else None,
    }


def _guest_limits(view: MeshView, member: Member) -> GuestLimits | None:
    facts = view.facts
    if member.key not in facts.guest_members:
        return None
    items = frozenset(item for tag in facts.tags_of(member) for item in facts.settings.reaches.get(tag, ()))
    holders = Holders(view.inventory(facts.wall))
    return GuestLimits(
        reach=holders.reach_texts(items),
        gone_reach=holders.gone_texts(items),
        void_reach=voided_by_via(facts, items),
        ends=member.restriction.ends,
    )


def own_advertisements(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> list[OwnOffer]:
    """The subnets, and the default route of an exit node, that this node is set to advertise, and whether it does."""
    ipv4_subnets = [share.network for share in policy.shares]
    ipv6_prefixes = policy.behind
    if not ipv4_subnets and not ipv6_prefixes:
        return []
    published = [_advertisement_fields(view, own, view.subnets_of(own)) for view in views]
    active = {network for each in published for network in each["shares"]}
    active |= {str(DEFAULT_ROUTE) for each in published if each["exit"]}
    networks = [*sorted(map(str, ipv4_subnets)), *map(str, sorted(ipv6_prefixes))]
    return [{"network": network, "active": network in active} for network in dict.fromkeys(networks)]


def member_rows(
    view: MeshView,
    own: NodeKey,
    states: Collection[str],
    now: float,
    wall: int,
    only: NodeKey | None = None,
    names: DnsNames = NO_NAMES,
) -> list[MemberRow]:
    """The rows of the members that are in one of `states`. With `only`, all other members are left out."""
    paths = PathReport(view, own, now=now, wall=wall)
    facts = view.facts
    admins = view.admin_nodes

    def row(member: Member, state: MemberState) -> MemberRow:
        key = member.key
        certified = member.certified
        via, standby = _relays(view, member)
        tags = sorted(facts.tags_of(member))
        ports = published_ports(facts.annexes, key)
        return {
            "node": node_id(key),
            "name": member.record.name,
            **member.record.profile.api_row(),
            **names.at(member.address),
            "address": str(member.address),
            "role": member.role.value,
            "role_reason": _role_reason(view, member, own),
            "state": state,
            "condition": paths.condition(key) if state == "alive" else state,
            "presence": _PRESENCE.get(state, "unknown"),
            "last_seen": view.last_seen(key),
            "dead_since": view.dead_since.get(key) if state == "pruned" else None,
            "version": version_of(member.record),
            "ephemeral": member.is_ephemeral,
            "admin": key in admins,
            "leader": key == view.leader,
            "self": key == own,
            "wireguard": wireguard_text(certified.wireguard),
            "via": via,
            "warm": standby,
            "endpoints": [str(endpoint) for endpoint in view.endpoints_of(member)],
            "protocol": member.record.protocol,
            "admitted_by": view.node_reference(certified.countersigner) if certified.countersigner else None,
            "expires": certified.expires,
            "ends": member.restriction.ends,
            "rights": grant_as_json(facts.service_permissions.without_copies(certified.grant)),
            **_traffic_fields(view.peer_stats.get(certified.wireguard)),
            **paths.fields(key),
            **_advertisement_fields(view, key, view.subnets_of(key)),
            "tags": tags,
            **_owner_field(tags),
            **_other_addresses(view, member, facts.shown_ipv4(key), wall),
            "userspace": None if ports is None else {"published": ports},
        }

    rows = []
    for member, state in view.member_states():
        is_selected = only is None or member.key == only
        if is_selected and state in states:
            rows.append(row(member, state))
    return rows


def expired_rows(view: MeshView) -> list[ExpiredMember]:
    in_order = sorted(view.past_end.values(), key=lambda each: (each.record.name, each.key))
    return [
        {
            "node": node_id(each.key),
            "name": each.record.name,
            "ends": each.restriction.ends or 0,
            "tags": sorted(view.facts.tags_of(each)),
            **_owner_field(view.facts.tags_of(each)),
        }
        for each in in_order
    ]


def absent_rows(view: MeshView, wall: int) -> list[AbsentMachine]:
    inventory = view.inventory(wall)
    rows = []
    for entry in inventory.machines:
        if entry.state.rank:
            tags = sorted(inventory.tags_of(entry))
            ends = inventory.restriction_of(entry).ends
            row = AbsentMachine(id=entry.id, name=entry.name, state=entry.state.value, tags=tags, ends=ends)
            if owner := owner_of(tags):
                row["owner"] = owner.name
            if isinstance(entry, DeviceEntry):
                row["peer"] = entry.peer_names[0]
            rows.append(row)
    return sorted(rows, key=lambda row: (row["name"], row["id"]))


def device_rows(view: MeshView, own: NodeKey, wall: int, zone: str, names: DnsNames = NO_NAMES) -> list[DeviceRow]:
    facts = view.facts.at(wall)  # Without the devices that have expired.
    if not facts.devices:
        return []
    paths = MemberPaths(view, own)
    files = DeviceFiles(view, own, zone)
    ipv4 = facts.device_ipv4

    def row(address: IPv6Address, peer: NodeKey, device: Device) -> DeviceRow:
        """`peer` serves the device now. It is the primary peer or the spare peer."""
        primary = device.primary_peer or peer
        spare = spare_peer_of(device, view.table)
        presence = device_presence(view, peer, device)
        last_connected = _last_connected(view, peer, device, wall)
        state = _device_state(view, own, peer, device.wireguard, presence, last_connected)
        tags = sorted(tags_of_device(primary, device, facts.settings.merged_states))
        return {
            "name": device.name,
            "display_name": device.display_name,
            "options": device.file_options.fields(),
            **names.at(address),
            "address": str(address),
            "ipv4": str(ipv4[address]) if address in ipv4 else None,
            "ipv4_problem": "" if address in ipv4 else why_without_ipv4(facts.network, device),
            "tags": tags,
            **_owner_field(tags),
            "state": state,
            "condition": "unreachable" if paths.condition(peer) == "unreachable" else state,
            "via": view.display_name(peer),
            "peer": node_id(peer),
            "first_peer": view.display_name(primary),
            "first_peer_id": node_id(primary),
            "spare": view.display_name(spare) if spare else None,
            "failover": spare is not None and device.has_failover,
            "disabled": presence == "disabled",
            "connected": presence != "disabled" and _is_connected(view, peer, device.wireguard),
            "last_connected": last_connected,
            "presence": presence,
            "last_seen": None if presence == "online" else _device_last_seen(view, peer, device, last_connected),
            "wireguard": wireguard_text(device.wireguard),
            "expires": device.expires,
            "ends": facts.settings.restriction_of_device(device).ends,
            "added_here": primary == own,
            "uses_exit": device.details is not None and device.details.exit,
            "outdated": files.stale_reasons(primary, device, has_ipv4=address in ipv4),
            **_traffic_fields(view.peer_stats.get(device.wireguard)),
        }

    return [row(address, peer, device) for address, (peer, device) in facts.devices.items()]


def _owner_field(tags: Collection[str]) -> Owned:
    return {"owner": owner.name} if (owner := owner_of(tags)) else {}


def only_of_owner(listed: MemberList, text: str) -> MemberList:
    name = label_or_text(text.removeprefix("user:"))

    def is_owned(row: MemberRow | DeviceRow | ExpiredMember | AbsentMachine) -> bool:
        return has_owner(row.get("tags", ()), name)

    return {
        "mesh": listed["mesh"],
        "members": list(filter(is_owned, listed["members"])),
        "statics": list(filter(is_owned, listed["statics"])),
        "expired": list(filter(is_owned, listed["expired"])),
        "absent": list(filter(is_owned, listed.get("absent", ()))),
    }


def _is_connected(view: MeshView, peer: NodeKey, wireguard: bytes) -> bool:
    return peer not in view.pruned and published_report(view.facts.annexes, peer, wireguard).connected


def device_presence(view: MeshView, peer: NodeKey, device: Device) -> Presence:
    if device.details is not None and device.details.disabled:
        return "disabled"
    if peer in view.pruned:
        return "offline"
    if peer not in view.table or view.state_of(peer) == "unknown":
        return "unknown"
    return "online" if _is_connected(view, peer, device.wireguard) else "offline"


def _device_last_seen(view: MeshView, peer: NodeKey, device: Device, last_connected: int | None) -> int | None:
    """A device that was connected when its peer went offline was last seen together with the peer."""
    is_peer_offline = view.state_of(peer) in ("pruned", "unknown")
    if is_peer_offline and published_report(view.facts.annexes, peer, device.wireguard).connected:
        return view.last_seen(peer)
    return last_connected


def _last_connected(view: MeshView, peer: NodeKey, device: Device, wall: int) -> int | None:
    peers = {device.primary_peer or peer, spare_peer_of(device, view.table) or peer}
    times = [published_report(view.facts.annexes, each, device.wireguard).at for each in peers]
    tunnel = view.peer_stats.get(device.wireguard)
    if tunnel is not None and tunnel.age is not None:
        times.append(round(wall - tunnel.age))
    newest = min(max(times), wall)  # A peer's clock may be ahead of ours.
    return newest or None  # A report without a handshake has the time 0.


def _device_state(
    view: MeshView, own: NodeKey, peer: NodeKey, wireguard: bytes, presence: Presence, last_connected: int | None
) -> Literal[MemberState, "never-connected"]:
    """A device that has disconnected is not `pruned`, because scripts take that for a failure of its peer."""
    peer_state = view.state_of(peer)
    stats = view.peer_stats.get(wireguard)
    if peer_state != "alive":
        return peer_state
    has_handshake_here = stats is not None and stats.age is not None
    if presence == "online" or has_handshake_here:
        return "alive"
    if peer == own and last_connected is None:
        return "never-connected"
    return "unknown"


def _advertisement_fields(view: MeshView, key: NodeKey, ipv4_shares: Collection[Share]) -> Advertisements:
    if key not in view.table or key not in view.facts.annexes:
        return {"exit": False, "shares": []}
    networks = [*(share.network for share in ipv4_shares), *ipv6_shares(view, key)]
    return {"exit": advertises_exit(view, key), "shares": list(map(str, networks))}


def _role_reason(view: MeshView, member: Member, own: NodeKey) -> str:
    return role_reason(member) or (view.role_reason if member.key == own else "")


def _relays(view: MeshView, member: Member) -> tuple[list[NodeName], NodeName | None]:
    """For a client: its relay followed by the peers with a direct tunnel, and its standby relay."""
    is_client = member.key in view.table and member.role is Role.CLIENT
    relays = view.relays.of(member) if is_client else None
    if relays is None:
        return [], None
    via = [view.node_reference(key) for key in (relays.relay, *sorted(relays.direct))]
    standby = view.node_reference(relays.standby) if relays.standby is not None else None
    return via, standby


def _other_addresses(view: MeshView, member: Member, ipv4: IPv4Address | None, wall: int) -> OtherAddresses:
    found: OtherAddresses = {} if ipv4 is None else {"ipv4": str(ipv4)}
    if member.certified.curve in view.found_at:  # By CURVE key: where a member answered when this node joined.
        found["found_at"] = str(view.found_at[member.certified.curve])
    former = member.certified.former  # Its key before a rotation.
    if former is not None and former.until > wall:
        found["former_address"] = str(overlay_address(view.id, former.wireguard))
        found["former_until"] = former.until
    return found


def _traffic_fields(stats: PeerStats | None) -> Traffic:
    if stats is None:
        return {"handshake_age": None, "received": 0, "sent": 0}
    traffic: Traffic = {"handshake_age": stats.age, "received": stats.received, "sent": stats.sent}
    if stats.age is not None and stats.endpoint is not None:
        traffic["last_endpoint"] = str(stats.endpoint)
    return traffic
