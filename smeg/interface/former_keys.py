"""Keeps members that have rotated their WireGuard key reachable at their former address for a while.

Such a member has a second interface with its former key and address (`former_interface.py`). To the other members, that
is one more WireGuard peer. So no packet has to be forwarded from one interface to the other.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping

from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import WgPeer
from smeg.paths.hops import Hops
from smeg.replacing import replace


def with_valid_former_key(members: Members, unix_time: int) -> frozenset[NodeKey]:
    """The members whose former key has not expired yet."""
    former_keys = ((key, members[key].certified.former) for key in members.rekeyed)
    return frozenset(key for key, former in former_keys if former is not None and former.until > unix_time)


def former_peers(
    mesh: str,
    members: Members,
    rekeyed: Iterable[NodeKey],
    direct_candidates: Container[NodeKey],
    hops: Hops,
    peers: Mapping[bytes, WgPeer],
) -> dict[bytes, WgPeer]:
    """The peers to add or replace among `peers`, for the former keys and addresses of the `rekeyed` members."""
    changed: dict[bytes, WgPeer] = {}

    def peer(wireguard: bytes) -> WgPeer | None:
        return changed.get(wireguard) or peers.get(wireguard)

    for key in sorted(rekeyed):
        member = members.get(key)
        former = member.certified.former if member is not None else None
        if member is None or former is None or peer(former.wireguard) is not None:
            continue
        address = overlay_address(mesh, former.wireguard)
        if members.at(address) is not None:
            continue
        prefix, present_prefix = host_prefix(address), host_prefix(member.address)
        present = peer(member.certified.wireguard)
        # A client sends its relay everything for which it has no better path, so the relay has the whole overlay.
        if present is None or not {present_prefix, overlay_prefix(mesh)} & {*present.allowed_ips}:
            # A relay decrypts the packets to this member, so it gets those to the former address, too.
            hop = members.get(hops.to.get(key, key))
            relay = peer(hop.certified.wireguard) if hop is not None else None
            if relay is not None and present_prefix in relay.allowed_ips:
                changed[relay.public_key] = replace(relay, allowed_ips=tuple(sorted((*relay.allowed_ips, prefix))))
            # The member may be reached directly again later. Then only the member itself can start the handshake.
            changed[former.wireguard] = WgPeer(former.wireguard)
            continue
        # A relay knows both keys. But the endpoint of a hole-punched path is valid for the present key only.
        endpoint = present.endpoint if key in hops.relayed else None
        is_published = key not in hops.relayed and key not in direct_candidates and bool(member.direct_endpoints)
        if is_published and present.endpoint is not None and former.port:
            endpoint = Endpoint(present.endpoint.host, former.port)
        changed[former.wireguard] = WgPeer(former.wireguard, (prefix,), endpoint, present.keepalive)
    return changed
