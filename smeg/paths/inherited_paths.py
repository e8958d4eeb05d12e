"""Finds the paths that an earlier daemon had agreed on, in the interface that it left.

If packets to a member take another path than every node derives, this node and that member have agreed on it. The other
end still uses that path, and accepts packets by no other.
"""

from __future__ import annotations

from collections.abc import Collection

from smeg.documents.addresses import host_prefix
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import WgPeer
from smeg.paths.derived_paths import DerivedPaths
from smeg.paths.view import View
from smeg.replacing import replace


def inherited_paths(view: View, peers: Collection[WgPeer]) -> dict[NodeKey, NodeKey]:
    """Member → the neighbour that gets its packets, where that was agreed on. `peers`: those of the interface."""
    own, rings = view.members.get(view.own), view.members.rings
    prefix_owners = {prefix: peer.public_key for peer in peers for prefix in peer.allowed_ips}
    if own is None or not prefix_owners:
        return {}
    holders = {member.certified.wireguard: key for key, member in view.members.table.items()}
    tunnels = {holders[peer.public_key]: peer for peer in peers if peer.public_key in holders}
    # The tunnels that a relay passes on have its endpoint, too.
    relays = {
        tunnels[key].endpoint: key
        for key in rings.peers
        if key in tunnels and (tunnels[key].keepalive or tunnels[key].endpoint in view.members[key].direct_endpoints)
    }
    # A client's record names peers with which it has agreed on a tunnel. Such tunnels are reported, too, although the
    # record alone would lead to the same path: the next record names them only if the agreement is known.
    named = own.record.via[1:]
    with_relay_only = replace(own, record=replace(own.record, via=own.record.via[:1]))
    derived = DerivedPaths(with_relay_only, view.members, view.pruned, {}, ()).hops()
    agreed = {}
    for key, member in view.members.table.items():
        hop = holders.get(prefix_owners.get(host_prefix(member.address), b""))
        if hop is None or key in view.pruned or key == view.own:
            continue
        if hop == key and derived.via(key) == key:
            at = tunnels[key].endpoint
            hop = relays.get(at, key) if at is not None else key
        if hop == derived.first(key) and not (hop == key and key in named):
            continue
        # A client may change its relay without an agreement. Two peers use a relay only by agreement.
        if hop == key or (rings.is_peer(key) and rings.is_peer(view.own)):
            agreed[key] = hop
    return agreed
