"""The rows of `members` and `list-meshes`.

A new field of `members` also needs a column in `smeg/cli/members.py` and a description in `smeg/api/members.py`. For
`list-meshes`, these are in `smeg/cli/meshes.py` and `smeg/api/models.py`.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import lru_cache
from ipaddress import IPv6Network
from typing import Any

from smeg.answers.mesh_view import MeshView
from smeg.answers.path_reports import PathReport
from smeg.documents.addresses import node_id, overlay_address
from smeg.documents.certificates import Grant, Role
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import Member
from smeg.model.device import PeerStats
from smeg.model.ipv4 import plain
from smeg.model.role_reasons import role_reason
from smeg.model.shares import member_addresses
from smeg.model.tags import tags_of_members


def mesh_row(view: MeshView, own: NodeKey) -> dict[str, Any]:
    """A mesh, and this node's part in it."""
    member, leader = view.table.get(own), view.leader
    return {
        **view.reference,
        "interface": view.interface,
        "backend": view.backend,
        "port": view.listen_port,
        "address": view.address,
        "role": member.role.value if member is not None else "",
        "role_reason": _role_reason(view, member, own) if member is not None else "",
        "via": _relays(view, member)["via"] if member is not None else [],
        "members": len(view.table),
        "alive": view.alive_count,
        "leader": node_id(leader) if leader is not None else None,
        "leader_name": view.display_name(leader) if leader is not None else "",
        "epoch": view.epoch,
        "state": view.state,
    }


def member_rows(view: MeshView, own: NodeKey, states: Collection[str], now: float, wall: int) -> list[dict[str, Any]]:
    """The members in one of these states."""
    paths = PathReport(view, own, now, wall)
    tags = tags_of_members(view.table, view.admin_documents) if view.authority is not None else {}
    ipv4 = member_addresses(view.ipv4, view.table, view.member_annexes) if view.annexes is not None else {}

    def row(member: Member, state: str) -> dict[str, Any]:
        key, certified = member.key, member.certified
        return {
            "node": node_id(key),
            "name": member.record.name,
            **member.record.profile.json(),
            "address": str(member.address),
            "role": member.role.value,
            "role_reason": _role_reason(view, member, own),
            "state": state,
            "leader": key == view.leader,
            "self": key == own,
            "wireguard": wireguard_text(certified.wireguard),
            **_relays(view, member),
            "endpoints": [str(endpoint) for endpoint in member.record.wireguard],
            **({"found_at": str(view.found_at[certified.curve])} if certified.curve in view.found_at else {}),
            "protocol": member.record.protocol,
            "admitted_by": view.node_reference(certified.countersigner) if certified.countersigner else None,
            "expires": certified.expires,
            "rights": _rights(certified.grant),
            **_traffic(view.handshakes.get(certified.wireguard)),
            **paths.fields(key),
            **({"tags": sorted(tags[key])} if key in tags else {}),
            **({"ipv4": str(ipv4[key])} if key in ipv4 else {}),
            **_former_address(view, member, wall),
        }

    return [row(member, state) for member, state in view.member_states() if state in states]


def static_client_rows(view: MeshView, own: NodeKey, wall: int) -> list[dict[str, Any]]:
    """The static clients, which run no daemon."""
    return [
        {
            "name": client.name,
            "address": str(address),
            "state": _static_client_state(view, own, peer, client.wireguard),
            "via": view.display_name(peer),
            "wireguard": wireguard_text(client.wireguard),
            "expires": client.expires,
            **_traffic(view.handshakes.get(client.wireguard)),
        }
        for address, (peer, client) in view.static_clients(wall).items()
    ]


def _static_client_state(view: MeshView, own: NodeKey, peer: NodeKey, wireguard: bytes) -> str:
    """Only the peer that serves a static client knows whether it has ever connected."""
    state, handshake = view.state_of(peer), view.handshakes.get(wireguard)
    if state != "alive" or (handshake is not None and handshake.age is not None):
        return state
    return "never-connected" if peer == own else "unknown"


def _rights(grant: Grant) -> dict[str, Any]:
    return {"role": grant.role.value, "prefixes": list(map(_prefix_text, grant.prefixes)), "exit": grant.exit}


@lru_cache(maxsize=1024)
def _prefix_text(prefix: IPv6Network) -> str:
    return str(plain(prefix))


def _role_reason(view: MeshView, member: Member, own: NodeKey) -> str:
    return role_reason(member) or (view.role_reason if member.key == own else "")


def _relays(view: MeshView, member: Member) -> dict[str, Any]:
    """For a client, `via` is its relay followed by the peers with a direct tunnel, and `warm` is its standby relay."""
    is_client = member.key in view.table and member.role is Role.CLIENT
    relays = view.relays.of(member) if is_client else None
    if relays is None:
        return {"via": [], "warm": None}
    return {
        "via": [view.node_reference(key) for key in (relays.relay, *sorted(relays.direct))],
        "warm": view.node_reference(relays.spare) if relays.spare is not None else None,
    }


def _former_address(view: MeshView, member: Member, wall: int) -> dict[str, Any]:
    """The address that a member had before it replaced its WireGuard key, while that address still works."""
    former = member.certified.former
    if former is None or former.until <= wall:
        return {}
    return {"former_address": str(overlay_address(view.id, former.wireguard)), "former_until": former.until}


def _traffic(handshake: PeerStats | None) -> dict[str, Any]:
    if handshake is None:
        return {"handshake_age": None, "received": 0, "sent": 0}
    return {"handshake_age": handshake.age, "received": handshake.received, "sent": handshake.sent}
