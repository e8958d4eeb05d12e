"""Recovers the paths that the previous daemon had negotiated, from the WireGuard interface that it left.

If packets to a member take another path than the default one, which follows from the member list, the
two ends have agreed on that path. The other end still uses it, and accepts packets by no other.
"""

from collections.abc import Collection, Iterator

from smeg.documents.addresses import host_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import WgPeer
from smeg.paths.derived_paths import DerivedPaths
from smeg.paths.hops import Hops
from smeg.paths.view import View
from smeg.util.replacing import replace


def inherited_paths(view: View, peers: Collection[WgPeer]) -> dict[NodeKey, NodeKey]:
    """Member → its agreed next hop, which is the member itself for a direct path. `peers` are WireGuard peers."""
    own = view.members.get(view.own)
    is_peer = view.members.is_peer
    if own is None or not any(peer.allowed_ips for peer in peers):
        return {}

    # A client's record lists (in `via`) its relay, and then the peers with which it has agreed on a direct tunnel.
    # These agreements have to be recovered, too, or the next record would drop the peers.
    relay = own.record.via[:1]
    direct_peers = own.record.via[1:]
    with_relay_only = replace(own, record=replace(own.record, via=relay))
    default = DerivedPaths(with_relay_only, view.members, view.pruned, agreed={}, hole_punched=()).hops()

    agreed = {}
    for key, hop in _actual_hops(view, peers, default):
        is_direct = hop == key
        is_default_hop = hop == default.first_hop(key)
        is_agreed_direct = is_direct and (not is_default_hop or key in direct_peers)
        # A client may change its relay without an agreement. Two peers use a relay only by agreement.
        is_agreed_between_peers = not is_default_hop and is_peer(key) and is_peer(view.own)
        if is_agreed_direct or is_agreed_between_peers:
            agreed[key] = hop
    return agreed


def _actual_hops(view: View, wg_peers: Collection[WgPeer], default: Hops) -> Iterator[tuple[NodeKey, NodeKey]]:
    """Each other live member with the next hop that its packets take on the interface."""
    members = view.members
    by_wireguard = {member.certified.wireguard: key for key, member in members.items()}
    tunnels = {by_wireguard[peer.public_key]: peer for peer in wg_peers if peer.public_key in by_wireguard}
    prefix_owners = {prefix: key for key, peer in tunnels.items() for prefix in peer.allowed_ips}

    # A relayed tunnel shares its relay's endpoint. The relay's own tunnel has a keepalive, or a published endpoint.
    relay_by_endpoint: dict[Endpoint, NodeKey] = {}
    for key in members.peers:
        tunnel = tunnels.get(key)
        if tunnel is None or tunnel.endpoint is None:
            continue
        if tunnel.keepalive or tunnel.endpoint in members[key].direct_endpoints:
            relay_by_endpoint[tunnel.endpoint] = key

    for key, member in members.items():
        hop = prefix_owners.get(host_prefix(member.address))
        if hop is None or key in view.pruned or key == view.own:
            continue
        # Unless a relay decrypts, the member has a tunnel of its own, whose endpoint shows whether it is relayed.
        has_own_tunnel = hop == key and default.via(key) == key
        endpoint = tunnels[key].endpoint if has_own_tunnel else None
        if endpoint is not None:
            hop = relay_by_endpoint.get(endpoint, key)
        yield key, hop
