"""Chooses the peers for a new device: for the command line, the web UI and the sign-on service.

A peer reads its devices' traffic, and they lose their access with it. So a temporary member is never chosen.
"""

from collections import Counter
from collections.abc import Sequence

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from actors.mesh.devices.better_peer import better_peers, is_diallable_peer, is_public
from actors.mesh.devices.spare_peers import MAX_DEVICES_PER_SPARE
from actors.mesh.lookup import find_member, member_at
from smeg.commands import devices as commands
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import node_id
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.devices.device_list import MAX_DEVICES_PER_PEER, spare_peer_of
from smeg.model.membership.name_resolution import NameResolver, member_candidates

_MAX_CANDIDATES = 8


@handles(commands.DEVICE_PEERS)
def choose_peers(context: MeshContext, arguments: commands.DevicePeersRequest) -> Change[commands.DevicePeers]:
    directory = context.directory
    own = context.publisher.writer.wanted
    if name := arguments.get("peer"):
        key = find_peer(context, name).key
        return Change(response={"peers": [] if key == directory.own else [node_id(key)]})

    can_serve = context.publisher.certified.role is Role.PEER and bool(own.wireguard)
    if not context.authority.is_admin() or (can_serve and arguments.get("has_endpoint")):
        return Change(response={"peers": []})

    spare = arguments.get("spare")
    load = _Load(context)
    eligible = (each for each in better_peers(directory, own, can_serve) if not each.is_temporary)
    peers = [each for each in eligible if not spare or each.key != find_peer(context, spare).key]

    def overload(peer: Member) -> int:
        """The same for all peers with room, so that they keep their order, and full peers come last."""
        return max(-1, load.devices[peer.key] - MAX_DEVICES_PER_PEER)

    peers.sort(key=overload)
    return Change(response={"peers": [node_id(each.key) for each in peers[:_MAX_CANDIDATES]]})


@handles(commands.PEER_POOL)
def peer_pool(context: MeshContext, arguments: commands.PeerPoolRequest) -> Change[commands.PeerPool]:
    directory = context.directory
    load = _Load(context)
    peers = []
    for key in directory.members.peers:
        member = directory.members[key]
        is_reachable = is_diallable_peer(member) or key == directory.own
        if is_reachable and member.record.wireguard and not member.is_temporary:
            peers.append(member)

    if names := arguments.get("preferred"):
        preferred, unusable = _resolve(peers, names)
    else:
        preferred = set(directory.admin_nodes())
        unusable = []
    if any(map(is_public, peers)):
        named = preferred if names else set()
        peers = [each for each in peers if is_public(each) or each.key in named]

    def rank(peer: Member) -> tuple[bool, int, bool, NodeKey]:
        """Preferred peers come first, then those with the fewest devices, then this node."""
        return peer.key not in preferred, load.devices[peer.key], peer.key != directory.own, peer.key

    peers.sort(key=rank)

    rows = [
        commands.PoolPeer(
            node=node_id(peer.key),
            name=peer.record.name,
            preferred=peer.key in preferred,
            self=peer.key == directory.own,
            online=peer.key == directory.own or directory.is_up(peer.key),
            devices=load.devices[peer.key],
            capacity=MAX_DEVICES_PER_PEER,
            spare_room=MAX_DEVICES_PER_SPARE - load.backed_up[peer.key],
        )
        for peer in peers
    ]
    return Change(response={"peers": rows, "unusable": unusable})


def find_peer(context: MeshContext, text: str) -> Member:
    """`text` may be a DNS name. Raises `LocalError`."""
    return member_at(context, text) or find_member(context.directory, text.partition(".")[0])


def _resolve(peers: Sequence[Member], names: Sequence[str]) -> tuple[set[NodeKey], list[str]]:
    """The peers with these names or ids, and the names that match none or several."""
    resolver = NameResolver(member_candidates({each.key: each for each in peers}), SHORT_ID_LENGTH)
    matches = {name: resolver.meanings(name) for name in names}
    unusable = [name for name, keys in matches.items() if len(keys) != 1]
    return {keys[0] for keys in matches.values() if len(keys) == 1}, unusable


class _Load:
    """Counts the devices of each peer, and those for which it is the spare peer."""

    def __init__(self, context: MeshContext) -> None:
        listings = context.facts.devices.values()
        members = context.directory.members
        self.devices = Counter(device.primary_peer or peer for peer, device in listings)
        self.backed_up = Counter(spare_peer_of(device, members) for _, device in listings)
