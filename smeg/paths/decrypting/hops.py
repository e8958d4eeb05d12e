"""Computes the next hops on paths whose relays decrypt and re-encrypt each packet, as those without `NET_RAW` must.

WireGuard's cryptokey routing accepts a packet only from the peer to which it would send the reply. So both ends and all
relays derive the same path from the member list. No packet passes an interface twice, even while nodes
disagree about who is alive. A relay drops out of such a path if the nodes before and after it have an end-to-end
tunnel.
"""

from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.membership.members import Members
from smeg.paths.hops import Hops
from smeg.paths.relays import ClientRelays, direct_peers, relays_of
from smeg.util.replacing import replace


def with_decrypted_clients(
    hops: Hops,
    decrypted: AbstractSet[NodeKey],
    own: Member,
    members: Members,
    pruned: AbstractSet[NodeKey],
    agreed: Mapping[NodeKey, NodeKey],
    hole_punched: Iterable[NodeKey],
) -> Hops:
    """Add to `hops` the paths to `decrypted`, the clients whose relays decrypt. See `hops_by_decrypting`."""
    decrypting_hops = hops_by_decrypting(own, members, pruned, agreed, hole_punched)
    if own.key in decrypted:
        return decrypting_hops

    to = {key: hop for key, hop in hops.to.items() if key not in decrypted}
    for key in decrypted - pruned:
        hop = decrypting_hops.via(key)
        is_relayed = hop is not None and hop != key
        if is_relayed:
            # The tunnel with the last relay skips the relays before it.
            hop = _last_relay(own, members[key], members, pruned)
        if hop is not None:
            to[key] = hop

    relayed = {key: relay for key, relay in hops.relayed.items() if key not in decrypted}
    neighbours = (hops.neighbours - decrypted) | decrypting_hops.neighbours
    return Hops(neighbours, to=to, relayed=relayed)


def hops_by_decrypting(
    own: Member,
    members: Members,
    pruned: AbstractSet[NodeKey],
    agreed: Mapping[NodeKey, NodeKey],
    hole_punched: Iterable[NodeKey] = (),
) -> Hops:
    """The next hop to each member, if relays decrypt everything. `agreed` has the next hops that two ends have
    negotiated, which override the usual ones. A tunnel that a client has negotiated with a peer also carries what this
    peer relays, because the client's record will soon list the peer."""
    if own.role is Role.CLIENT:
        usual = _hops_of_client(own, members, pruned, direct_peers(agreed, members))
    else:
        usual = _hops_of_peer(own.key, members, pruned)
    neighbours = frozenset(usual.neighbours | {key for key in hole_punched if key in members})

    negotiated: dict[NodeKey, NodeKey] = {}
    for key, hop in agreed.items():
        is_direct = key == hop
        if hop in neighbours and (is_direct or key in usual.to):
            negotiated[key] = hop

    # If a relay is itself reached through another member, so are all its clients.
    detours = {key: hop for key, hop in negotiated.items() if hop != key}
    to = {key: detours.get(hop, hop) for key, hop in usual.to.items()}
    return Hops(neighbours, to | negotiated, default=usual.default)


def _hops_of_peer(own: NodeKey, members: Members, pruned: AbstractSet[NodeKey]) -> Hops:
    to = {key: key for key in members.peers if key != own and key not in pruned}
    neighbours = set(to)
    for key in members.clients:
        relays = relays_of(members[key], members, pruned)
        if relays is None:
            continue
        if key not in pruned:
            to[key] = key if relays.carries_packets_of(own) else relays.relay
        if relays.carries_packets_of(own) or own == relays.standby:  # A standby tunnel is kept open for failover.
            neighbours.add(key)
    return Hops(neighbours, to)


def _hops_of_client(own: Member, members: Members, pruned: AbstractSet[NodeKey], direct: frozenset[NodeKey]) -> Hops:
    own_relays = relays_of(own, members, pruned)
    if own_relays is None:
        return Hops(frozenset(), {})
    own_relays = replace(own_relays, direct=own_relays.direct | (direct - {own_relays.relay}))
    to = {peer: peer for peer in own_relays.direct}

    # Without direct tunnels, all other clients are reached through the own relay, whichever relay they have.
    others = members.clients if own_relays.direct else ()
    for key in others:
        if key == own.key or key in pruned:
            continue
        their_relays = relays_of(members[key], members, pruned)
        if their_relays is None:
            continue
        shared = _common_relay(own_relays, their_relays)
        if shared is not None and shared != own_relays.relay:
            to[key] = shared
    return Hops(own_relays.all(), to, default=own_relays.relay)


def _common_relay(own: ClientRelays, theirs: ClientRelays) -> NodeKey | None:
    """The only relay between two clients. There is one if the relay of one client also has a tunnel that carries
    packets of the other. If that is so for the relays of both, both ends use the one with the lower key."""
    usable_here = [peer for peer in {own.relay, theirs.relay} if own.carries_packets_of(peer)]
    return min(filter(theirs.carries_packets_of, usable_here), default=None)


def _last_relay(own: Member, client: Member, members: Members, pruned: AbstractSet[NodeKey]) -> NodeKey:
    """The relay that has a tunnel with this client, on the path from this node."""
    their_relays = relays_of(client, members, pruned)
    own_relays = relays_of(own, members, pruned)
    assert their_relays is not None, "the client has a relay"
    if own.role is not Role.CLIENT or own_relays is None:
        return their_relays.relay
    return _common_relay(own_relays, their_relays) or their_relays.relay
