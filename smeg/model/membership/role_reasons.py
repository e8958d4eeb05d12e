"""Explains to users why a member is a client or a peer, from its node record and its certificate."""

from smeg.documents.certificates import Role
from smeg.documents.records import Member

CHOSEN = "chosen"
METERED = "metered"
"""This reason and `CHOSEN` are configured."""
UNTESTED = "untested"
"""A newcomer behind NAT has this reason until its reachability is tested (dial-back). The others are test results."""
_REASONS = {
    CHOSEN: "its configuration says so",
    METERED: "its link is metered",
    UNTESTED: "it has no public IPv4 address, and its reachability is not tested yet",
    "tcp": "its gossip port (TCP) is not reachable",
    "udp": "its WireGuard port (UDP) is not reachable",
    "tcp+udp": "it is behind NAT or a firewall",
    "private": "it has no public IPv4 address, and no peer outside its network has connected to it",
}


def why_client(reason: str) -> str:
    """Describe the reason code in a node record (`Record.client`). Later releases may have more codes."""
    return _REASONS.get(reason, "it reports a reason that this version does not know")


def role_reason(member: Member) -> str:
    """Explain a member's role. Empty for an ordinary peer."""
    reason = member.record.client
    if member.certified.role is Role.CLIENT and reason != METERED:
        return "its certificate allows only this role"
    if reason and member.role is Role.PEER:
        return f"a client ({why_client(reason)}) that acts as a peer because the mesh needs one"
    return why_client(reason) if reason else ""
