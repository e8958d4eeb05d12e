"""Messages about which members are alive, as this node sees it."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, interned


class LivenessChanged(Struct, frozen=True):
    """The members that are not alive, as this node sees it. Pruned members stay members, but get no traffic."""

    mesh: str
    leader: NodeKey | None
    pruned: frozenset[NodeKey]
    down: frozenset[NodeKey] = frozenset()
    """Members whose daemon is down while the host is up. They are not pruned: they keep their tunnels, but neither lead
    nor take part in gossip."""
    timed_out_peers: frozenset[NodeKey] = frozenset()
    """Only on a client: its own peers that have timed out, although others may still reach them."""
    hidden: frozenset[NodeKey] = frozenset()
    """The pruned members that are ephemeral, and have been pruned for `hideAfter`."""
    unseen: frozenset[NodeKey] = frozenset()
    """The pruned members that have not answered since this node started or woke up. They may have been dead for
    long."""

    @property
    def offline(self) -> frozenset[NodeKey]:
        """The members with which this node does not gossip."""
        return (
            interned(self.pruned | self.down | self.timed_out_peers)
            if self.down or self.timed_out_peers
            else self.pruned
        )


class DeadSinceChanged(Struct, frozen=True):
    """Since when each pruned member is dead, in seconds since 1970."""

    mesh: str
    since: Mapping[NodeKey, int]
    witnessed: frozenset[bytes] = frozenset()
    """The first 8 bytes of the keys of those members that this node saw alive until about that time."""


class ReplicasCompared(Struct, frozen=True):
    """Which of the live members that this node watches have the same replica. A heartbeat only counts if it came
    after the last change of this node's replica."""

    mesh: str
    root: bytes
    """Digest of this node's replica."""
    agreeing: frozenset[NodeKey]
    """The members with the same replica."""
    others: frozenset[NodeKey]
    """The members with a different replica, and those without such a heartbeat."""


class DetectionTimes(Struct, frozen=True):
    """Members that this node watches were pruned. `after` has the seconds since the last sign of life of each."""

    mesh: str
    after: tuple[float, ...]


class HostProbeNeeded(Struct, frozen=True):
    """A client has fallen silent, and nobody can dial it. So the Device has to test whether its host still answers
    through the tunnel."""

    mesh: str
    member: NodeKey


class PeerHeartbeatMissed(Struct, frozen=True):
    """This client has missed a heartbeat of one of its peers. Its NAT may have forgotten it."""

    mesh: str


class HostProbeAnswered(Struct, frozen=True):
    """The host from a `HostProbeNeeded` answers."""

    mesh: str
    member: NodeKey


class IsolationChanged(Struct, frozen=True):
    """Whether this node hears no member, or has pruned all that it could hear. It then cannot know which members are
    alive."""

    mesh: str
    hears_nobody: bool


class FirstContact(Struct, frozen=True):
    """Another member was heard for the first time since the mesh has started on this node, or since this node has got
    new endpoints."""

    mesh: str
    endpoints: tuple[Endpoint, ...] = ()
    """The gossip endpoints that this node had at that moment."""


class EpochSeen(Struct, frozen=True):
    """A new epoch has begun."""

    mesh: str
    epoch: int


DeathsDated = DeadSinceChanged


PeerMissed = PeerHeartbeatMissed


HearingChanged = IsolationChanged
