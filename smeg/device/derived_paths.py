"""Works out how this node reaches the other members: by a WireGuard tunnel with each of them.

A relay passes on the encrypted packets of a tunnel where there is no direct path. All nodes derive the relay of each
client from the members and from who is alive (`relays.py`). Everything else is agreed on by the two ends
(`smeg/paths`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet

from smeg.device.hops import Hops
from smeg.device.older.hops import with_older_members
from smeg.device.relays import Relays
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.members import Members


def derive_paths(
    own: Member,
    members: Members,
    pruned: AbstractSet[NodeKey],
    agreed: Mapping[NodeKey, NodeKey],
    dialled: Iterable[NodeKey],
    silent: AbstractSet[NodeKey] = frozenset(),
    down: AbstractSet[NodeKey] = frozenset(),
) -> Hops:
    """The paths that every node derives, changed by what this node has agreed on with some members.

    `agreed`: member → the neighbour that gets its packets. `dialled`: members with which a direct tunnel is being made.
    `silent`: for a client, the peers whose direct tunnels do not answer. `down`: members whose daemon is down while
    their host is up.
    """
    direct = {key for key, hop in agreed.items() if key == hop and key in members}
    to = {key: key for key in members.table if key != own.key and (key not in pruned or key in direct)}
    extra_neighbours = {key for key in dialled if key in members}
    relayed: dict[NodeKey, NodeKey] = {}
    relays = Relays(members, pruned, down)
    if own.role is not Role.CLIENT:
        detours = {key: hop for key, hop in agreed.items() if key != hop and key in to and hop in to}
        to |= {key: hop for key, hop in detours.items() if hop in members.decrypting_relays}
        relayed = {key: hop for key, hop in detours.items() if hop not in members.decrypting_relays}
        for client in members.rings.clients:
            their_relays = relays.of(members[client])
            if their_relays is None:
                continue
            # A spare relay that reaches the client's relay only through others has lost UDP. So its tunnel with the
            # client takes the same path. The client does not notice that, because it sends nothing to a spare relay.
            has_lost_udp = their_relays.spare == own.key and their_relays.relay in relayed
            if own.key in their_relays.all() and not has_lost_udp:
                # Even if the client is thought dead, because WireGuard learns its new address only from its packets.
                extra_neighbours.add(client)
            elif client in to and client not in direct:
                relayed[client] = relayed.get(their_relays.relay, their_relays.relay)
    elif (own_relays := relays.of(own)) is not None:
        without_relay = direct | (own_relays.all() - silent) | {own_relays.relay}
        relayed = {key: own_relays.relay for key in to if key not in without_relay}
    else:
        # No peer is alive, so this client has only its direct paths.
        to = {key: key for key in direct}
    hops = Hops(frozenset({*to, *extra_neighbours}), to, None, relayed)
    decrypted = relays.decrypted_members()
    return with_older_members(hops, decrypted, own, members, pruned, agreed, extra_neighbours) if decrypted else hops
