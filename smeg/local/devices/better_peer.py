"""Suggests a publicly reachable peer for a new device, when this node is a client or behind NAT."""

from __future__ import annotations

from smeg.documents.certificates import Role
from smeg.documents.endpoints import is_private, may_be_public_ipv4
from smeg.documents.records import Member, Record
from smeg.local.directory import MemberDirectory
from smeg.model.membership.role_reasons import CHOSEN, METERED


def better_peer(directory: MemberDirectory, own: Record, can_serve: bool = True) -> str:
    """The name of an online peer that devices can reach more easily than this node, or of any suitable one if this node
    refuses devices (not `can_serve`). Public peers are preferred, then older certificates. Empty if there is none."""
    peers = [each for each in directory.members.values() if each.key != directory.own and _is_suitable(directory, each)]
    # `client` is the reason for being a client, and empty for a peer. `CHOSEN` and `METERED` are configured reasons.
    is_reachable = own.diallable and own.client in ("", CHOSEN, METERED)
    if can_serve and is_reachable:
        if not all(is_private(endpoint.host) for endpoint in own.wireguard):
            return ""
        peers = [each for each in peers if _is_public(each)]
    best = min(peers, key=lambda each: (not _is_public(each), each.certified.serial, each.key), default=None)
    return best.record.name if best is not None else ""


def _is_suitable(directory: MemberDirectory, member: Member) -> bool:
    """An ephemeral peer is not, because its devices would expire with it."""
    record = member.record
    is_diallable = member.role is Role.PEER and record.diallable and not record.client and bool(record.wireguard)
    return is_diallable and not member.is_ephemeral and directory.is_up(member.key)


def _is_public(member: Member) -> bool:
    return any(may_be_public_ipv4(endpoint.host) for endpoint in member.record.wireguard)
