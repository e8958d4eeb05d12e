"""Maps the CURVE keys of gossip connections to members, authorises senders by key, and finds members' endpoints.

A connection authenticates one CURVE (ZeroMQ transport) key, and that key alone determines the sender of a message. A
connection serves all meshes, so membership is checked per mesh. A non-member may only ask to join, or answer a dial.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from heapq import nsmallest

from msgspec import Struct

from smeg import messages as m
from smeg.documents.addresses import MESH_ID
from smeg.documents.certificates import Role
from smeg.documents.code_endpoints import gossip_endpoints
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import RemoteError
from smeg.messages import Channel
from smeg.model.membership.members import Members

RESPONSE_CHANNELS = frozenset({Channel.WELCOME, Channel.MEMBERSHIP})
"""The channels on which a non-member may respond if this node has dialled it. A joining node knows no members yet."""
_CHANNELS = {channel.value: channel for channel in Channel}


class ConnectionTarget(Struct, frozen=True):
    """A node's CURVE key, and the endpoints to dial if there is no connection. Most clients have none."""

    curve: bytes
    endpoints: tuple[Endpoint, ...]


class MemberCurveKeys(Container[bytes]):
    """The CURVE keys of all members of all meshes. This live view only supports `in`."""

    def __init__(self, members: dict[str, Members]) -> None:
        self._members = members

    def __contains__(self, curve: object) -> bool:
        # A generator would take three times as long, and this runs for each message.
        for members in self._members.values():
            if curve in members.curves:
                return True
        return False


class AddressBook:
    """Knows the members of all meshes, and the keys that were dialled. `curve` is always a public CURVE key."""

    def __init__(self) -> None:
        self._members: dict[str, Members] = {}
        self._dialled: dict[tuple[str, bytes], tuple[Endpoint, ...]] = {}
        """By mesh and CURVE key: the endpoints that this node was told to dial."""
        self._untrusted: set[tuple[str, bytes]] = set()
        """The dialled keys that have not yet proven their membership."""
        self._code_endpoints: dict[str, Mapping[bytes, Endpoint]] = {}
        """By mesh and CURVE key: the endpoint from a short code at which the member replied."""
        self._reflectors: dict[str, set[bytes]] = {}
        """By mesh, while no members are known: the keys that were asked to mirror a duplicate-identity challenge."""
        self.called: Container[tuple[str, bytes]] = ()
        """The meshes and keys of the calls that are under way (`m.Call`). The owner of the address book sets this."""
        self.curves = MemberCurveKeys(self._members)
        self.is_on_link: Callable[[str], bool] = lambda host: False
        """Whether an address is in a directly connected subnet. The owner of the address book sets this."""

    def members_changed(self, message: m.MembersChanged) -> None:
        dialled = [curve for mesh, curve in self._dialled if mesh == message.mesh]
        before = self.members_by_curve(message.mesh, dialled)
        self._members[message.mesh] = message.with_hidden  # Includes the ephemeral members that are offline.
        self._reflectors.pop(message.mesh, None)

        for curve, member in self.members_by_curve(message.mesh, before).items():
            # A token or a stored contact is older than the record that has withdrawn one of its endpoints.
            withdrawn = set(before[curve].record.gossip) - set(member.record.gossip)
            key = message.mesh, curve
            self._dialled[key] = tuple(each for each in self._dialled[key] if each not in withdrawn)

    def mesh_stopped(self, mesh: str) -> None:
        self._members.pop(mesh, None)
        self._code_endpoints.pop(mesh, None)
        self._reflectors.pop(mesh, None)
        self._dialled = {(other, curve): to for (other, curve), to in self._dialled.items() if other != mesh}
        self._untrusted &= self._dialled.keys()

    def record_dial(self, message: m.Dial) -> None:
        """Record an outbound dial. From now on the key's owner may respond even if it is not a member."""
        key = message.mesh, message.curve
        if message.is_trusted:
            self._untrusted.discard(key)
        elif key not in self._dialled:
            self._untrusted.add(key)
        self._dialled[key] = message.endpoints

    def add_reflector(self, message: m.SendToKeyHolders) -> None:
        """Record the receiver of a duplicate-identity challenge. A daemon that has paused because a duplicate runs
        knows no members, but must still accept the responses, which arrive on `Channel.TWINS`."""
        if message.mesh not in self._members:
            self._reflectors.setdefault(message.mesh, set()).add(message.curve)

    def set_code_endpoints(self, message: m.MembersFoundAt) -> None:
        self._code_endpoints[message.mesh] = message.endpoints

    def meshes(self) -> list[str]:
        """The meshes whose members are known here, or for which a node was dialled."""
        return sorted({*self._members, *(mesh for mesh, _ in self._dialled)})

    def members_by_curve(self, mesh: str, curves: Iterable[bytes]) -> dict[bytes, Member]:
        members = self._members.get(mesh, Members())
        return {curve: members[members.curves[curve]] for curve in curves if curve in members.curves}

    def holder(self, mesh: str, curve: bytes) -> NodeKey | None:
        members = self._members.get(mesh)
        return members.holder(curve) if members is not None else None

    def meshes_of(self, curve: bytes) -> list[str]:
        """The meshes for which this key was dialled, or in which a member holds it."""
        dialled = [mesh for mesh, key in self._dialled if key == curve]
        return sorted({*dialled, *(mesh for mesh, _ in self.members_with(curve))})

    def members_with(self, curve: bytes) -> list[tuple[str, NodeKey]]:
        holders = ((mesh, members.holder(curve)) for mesh, members in sorted(self._members.items()))
        return [(mesh, holder) for mesh, holder in holders if holder is not None]

    def may_dial(self, curve: bytes) -> bool:
        """True if the key's holder is not a known member, or its certificate allows the peer role, in any mesh."""
        meshes = self.meshes_of(curve)
        if not meshes:
            return True
        for mesh in meshes:
            holder = self.members_by_curve(mesh, [curve]).get(curve)
            if holder is None or holder.may_be_peer:
                return True
        return False

    def is_client(self, node: NodeKey) -> bool | None:
        """Whether a node is a client in all its meshes, so that nobody dials it. None if it is in no mesh."""
        roles = {members[node].role for members in self._members.values() if node in members}
        if not roles:
            return None
        return roles == {Role.CLIENT}

    def is_undiallable(self, node: NodeKey) -> bool:
        """Whether a node accepts no inbound connections in any mesh. That includes a node that is in no mesh."""
        known = (members[node] for members in self._members.values() if node in members)
        return all(member.role is Role.CLIENT or member.is_undiallable_peer for member in known)

    def is_peer(self, mesh: str, node: NodeKey) -> bool:
        members = self._members.get(mesh)
        return members is not None and members.is_peer(node)

    def is_metered(self, node: NodeKey) -> bool:
        return any(node in members.metered for members in self._members.values())

    def endpoints_of(self, curve: bytes) -> tuple[Endpoint, ...]:
        """The endpoints that a key's holder publishes as a peer. `target_of_member` adds less certain ones to try."""
        endpoints: list[Endpoint] = []
        for mesh, node in self.members_with(curve):
            member = self._members[mesh][node]
            if member.role is Role.PEER:
                endpoints += self._gossip_endpoints(mesh, member)
        return tuple(dict.fromkeys(endpoints))

    def _gossip_endpoints(self, mesh: str, member: Member) -> tuple[Endpoint, ...]:
        return self.with_code_endpoint(mesh, member.certified.curve, member.record.gossip)

    def with_code_endpoint(self, mesh: str, curve: bytes, published: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
        return gossip_endpoints(self._code_endpoints.get(mesh, {}).get(curve), published)

    def peers(self, but: NodeKey) -> Iterator[bytes]:
        """The CURVE keys of all peers, except the node `but`."""
        for members in self._members.values():
            for key, member in members.items():
                if member.role is Role.PEER and key != but:
                    yield member.certified.curve

    def best_peers(self, mesh: str, own: NodeKey, count: int) -> list[Member]:
        """The peers that the node `own` is most likely to reach. Peers that cannot be dialled are left out, unless
        there are no others. Each node begins at its own key, so that not all nodes choose the same peers."""
        members = self._members.get(mesh, Members())
        peers = [members[key] for key in members.peers if key != own]
        diallable = [peer for peer in peers if peer.record.diallable]

        def permanent_first_in_ring_order(peer: Member) -> tuple[bool, bool, NodeKey]:
            wraps_around = peer.key < own
            return peer.certified.grant.ephemeral, wraps_around, peer.key

        return nsmallest(count, diallable or peers, key=permanent_first_in_ring_order)

    def is_stranded(self, mesh: str, own: NodeKey, pruned: Container[NodeKey]) -> bool:
        """Whether `own` is a peer that cannot be dialled, and there are peers that can, but all of them are pruned."""
        members = self._members.get(mesh, Members())
        if own not in members or not members[own].is_undiallable_peer:
            return False
        diallable = [key for key in members.peers if members[key].record.diallable]
        return bool(diallable) and all(key in pruned for key in diallable)

    def target_of_member(self, mesh: str, key: NodeKey) -> ConnectionTarget:
        """How to reach a member. Raises `RemoteError` (`unknown-member`)."""
        member = self._members[mesh].get(key) if mesh in self._members else None
        if member is None:
            raise RemoteError("unknown-member", "the message is for a node that is no longer a member")
        # A node that only acts as a client, although its certificate allows the peer role, may still be dialled.
        if not member.may_be_peer and member.role is Role.CLIENT:
            return ConnectionTarget(member.certified.curve, ())

        # Also try the endpoints from tokens and other hosts: the member may have moved since it signed its record.
        dialled = self._dialled.get((mesh, member.certified.curve), ())
        endpoints = self._gossip_endpoints(mesh, member)
        if dialled:
            endpoints = tuple(dict.fromkeys((*endpoints, *dialled)))
        if member.role is Role.CLIENT:
            # A client is behind NAT or a firewall, so only hosts in its own subnet can dial it.
            endpoints = tuple(each for each in endpoints if self.is_on_link(each.host))
        return ConnectionTarget(member.certified.curve, endpoints)

    def target_of(self, message: m.SendMember | m.SendNonMember) -> ConnectionTarget:
        """How to reach the receiver of a message. Raises `RemoteError` (`unknown-member`)."""
        if isinstance(message, m.SendNonMember):
            return ConnectionTarget(message.to, self._dialled.get((message.mesh, message.to), ()))
        return self.target_of_member(message.mesh, message.to)

    def authorise(self, curve: bytes, mesh: str, channel_id: bytes, payload: bytes) -> m.Received:
        """Authorise and wrap a payload from the connection with the key `curve`. Raises `RemoteError`."""
        sender = self.holder(mesh, curve)
        channel = _CHANNELS.get(channel_id)
        if sender is None and not MESH_ID.match(mesh):
            raise RemoteError("malformed", "the gossip message names no mesh")
        if channel is None:
            raise RemoteError("malformed", f"the gossip message uses the unknown channel {channel_id!r}")
        if sender is None and not self._may_non_member_send(curve, mesh, channel):
            raise RemoteError("not-a-member", "the gossip message is from a node that is not in that mesh")
        return m.Received(mesh, channel, sender, curve, payload)

    def _may_non_member_send(self, curve: bytes, mesh: str, channel: Channel) -> bool:
        if channel is Channel.MEMBERSHIP and (mesh, curve) in self.called:
            return True
        if channel in RESPONSE_CHANNELS:
            was_dialled = (mesh, curve) in self._dialled
            is_trusted = (mesh, curve) not in self._untrusted
            return was_dialled and (is_trusted or channel is Channel.WELCOME)
        if channel is Channel.TWINS:
            return curve in self._reflectors.get(mesh, ())
        return channel is Channel.JOIN
