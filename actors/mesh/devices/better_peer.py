"""Finds publicly reachable peers for a new device or a join code, when this node is a client or behind NAT."""

from actors.mesh.directory import MemberDirectory
from smeg.documents.certificates import Role
from smeg.documents.endpoints import is_private, may_be_public_ipv4
from smeg.documents.records import Member, OwnRecord
from smeg.model.membership.role_reasons import CHOSEN, METERED, UNTESTED


def better_peer(directory: MemberDirectory, own: OwnRecord, can_serve: bool = True) -> str:
    """The name of the first permanent one of the `better_peers`. Empty if there is none."""
    return next((each.record.name for each in better_peers(directory, own, can_serve) if not each.is_temporary), "")


def better_peers(directory: MemberDirectory, own: OwnRecord, can_serve: bool = True) -> list[Member]:
    """The online peers that are easier to reach than this node, or all suitable ones if this node refuses connections
    (not `can_serve`). Public peers come first, then older certificates."""
    others = (directory.members[key] for key in directory.members.peers if key != directory.own)
    peers = [each for each in others if _is_suitable(directory, each)]
    if can_serve and _is_reachable(own):
        if not all(is_private(endpoint.host) for endpoint in own.wireguard):
            return []
        peers = [each for each in peers if is_public(each)]
    return sorted(peers, key=lambda each: (not is_public(each), each.certified.serial, each.key))


def has_public_peer(directory: MemberDirectory, own: OwnRecord) -> bool:
    """Whether this node or a permanent online peer could serve a device that is outside its LAN."""
    others = (each for each in better_peers(directory, own, can_serve=False) if not each.is_temporary)
    endpoints = [endpoint for each in others for endpoint in each.record.wireguard]
    if _is_reachable(own):
        endpoints += own.wireguard
    return any(may_be_public_ipv4(endpoint.host) for endpoint in endpoints)


def _is_reachable(own: OwnRecord) -> bool:
    # `client` is the reason for being a client, and empty for a peer. These reasons are not failed tests.
    return own.diallable and own.client in ("", CHOSEN, METERED, UNTESTED)


def _is_suitable(directory: MemberDirectory, member: Member) -> bool:
    return is_diallable_peer(member) and not member.is_ephemeral and directory.is_up(member.key)


def is_diallable_peer(member: Member) -> bool:
    record = member.record
    return member.role is Role.PEER and record.diallable and not record.client and bool(record.wireguard)


def is_public(member: Member) -> bool:
    return any(may_be_public_ipv4(endpoint.host) for endpoint in member.record.wireguard)
