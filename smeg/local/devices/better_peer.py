"""Finds a peer that devices can reach from outside, for a node that is itself behind NAT."""

from __future__ import annotations

from smeg.documents.certificates import Role
from smeg.documents.endpoints import is_private, may_be_public_ipv4
from smeg.documents.records import Member, Record
from smeg.local.directory import MemberDirectory
from smeg.model.membership.role_reasons import CHOSEN, METERED


def better_peer(directory: MemberDirectory, own: Record, can_serve: bool = True) -> str:
    """The name of an online peer that serves devices better than this node. Empty if there is none."""
    peers = [each for each in directory.members.values() if each.key != directory.own and _accepts(directory, each)]
    if can_serve and own.diallable and own.client in ("", CHOSEN, METERED):
        if not all(is_private(endpoint.host) for endpoint in own.wireguard):
            return ""
        peers = [each for each in peers if _is_public(each)]
    best = min(peers, key=lambda each: (not _is_public(each), each.certified.serial, each.key), default=None)
    return best.record.name if best is not None else ""


def _accepts(directory: MemberDirectory, member: Member) -> bool:
    """The devices of an ephemeral peer would end with it."""
    record = member.record
    is_diallable = member.role is Role.PEER and record.diallable and not record.client and bool(record.wireguard)
    return is_diallable and not member.is_ephemeral and directory.is_up(member.key)


def _is_public(member: Member) -> bool:
    return any(may_be_public_ipv4(endpoint.host) for endpoint in member.record.wireguard)
