"""Defines the checks that a script can expect to hold. `scenarios/runner/checks.py` evaluates them.

Each class is one check, `KnownByAll` for `known-by-all`. Its docstring and annotations appear in the JSON schema.
"""

from dataclasses import dataclass
from ipaddress import IPv6Network
from typing import Annotated, Literal

from scenarios.script.selectors import EVERYONE, Selection
from scenarios.script.values import (
    FIRST_MESH,
    Count,
    EventName,
    Factor,
    Mebibytes,
    Mesh,
    ProblemCode,
    Seconds,
    Share,
    classes_by_keyword,
)

PathKind = Literal["direct", "relay", "tcp"]
ALL = Share(1.0)
LAST_EVENT = EventName("")
RATE_WINDOW = 10.0
"""In seconds. The message rate of a host is measured over at least this time."""
QUEUE = Count(10_000)
MEMORY = Mebibytes(100)
ANY_RATE = Count(0)
TRAFFIC_WINDOW = Seconds(10.0)
_During = Annotated[
    Seconds, "how much of the latest traffic counts; under `eventually`, it all has to follow the event"
]


@dataclass(frozen=True, slots=True)
class Converged:
    """These hosts have equal replicas and the right members, and think exactly those hosts dead that they cannot reach.
    Hosts whose link is cut are left out."""

    hosts: Annotated[Selection, "which hosts, of those whose daemon is up"] = EVERYONE
    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class KnownByAll:
    """All running members know the result of an event: a host is gone, back, new, or no longer a member. This fails if
    the result is undone before all know it."""

    event: Annotated[EventName, "the event, by its `as` or its verb; by default the last one"] = LAST_EVENT
    mesh: Mesh = FIRST_MESH
    at_least: Annotated[Share, "the share of the members that is enough"] = ALL


@dataclass(frozen=True, slots=True)
class Reachable:
    """Packets from each of these hosts arrive at each of the others. Of many pairs, 100 are drawn."""

    hosts: Annotated[Selection, "who sends, of the running ones"]
    to: Annotated[Selection, "to whom, of the running ones"] = EVERYONE


@dataclass(frozen=True, slots=True)
class Unreachable:
    """No packet from any of these hosts arrives at any of the others."""

    hosts: Annotated[Selection, "who sends"]
    to: Annotated[Selection, "to whom"]


@dataclass(frozen=True, slots=True)
class ByPath:
    """Packets from each of these hosts arrive at each of the others by this path, and `members` shows it."""

    path: Annotated[PathKind, "`direct`, `relay` by way of others, or `tcp` where UDP is blocked"]
    hosts: Annotated[Selection, "who sends, of the running ones"] = EVERYONE
    to: Annotated[Selection, "to whom, of the running ones"] = EVERYONE


@dataclass(frozen=True, slots=True)
class OneLeader:
    """All running members that can reach each other follow the same leader, and it is one of them."""

    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class NoLiveNodePruned:
    """No host that is alive and can be reached is pruned. Paused hosts, hosts whose link is cut, and hosts that came
    back less than 5 s ago are left out; clients for 10 s, also after a partition began."""

    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class NoLoop:
    """No packet loops, at any moment."""


@dataclass(frozen=True, slots=True)
class SharesWithin:
    """The paths from these hosts to the others are spread over several bridges or exits. The busiest has at most so
    many times the average, or what chance often gives if few send: with two bridges and fewer than 15 senders, or three
    and fewer than 10, every distribution passes."""

    factor: Annotated[Factor, "the busiest, compared with the average"]
    hosts: Annotated[Selection, "who sends"]
    to: Annotated[Selection, "to whom"]
    over: Annotated[Selection, "the bridges or exits"]


@dataclass(frozen=True, slots=True)
class LeadsThrough:
    """Packets from these hosts to a prefix leave the mesh only through these bridges or exits."""

    hosts: Annotated[Selection, "who sends, of the running ones"]
    prefix: Annotated[IPv6Network, "a prefix that somebody advertises"]
    over: Annotated[Selection, "through whom it may leave"]


@dataclass(frozen=True, slots=True)
class ServedBy:
    """Connections to the service address (`serve`) are answered, and only by these providers."""

    providers: Annotated[Selection, "who may answer"]
    hosts: Annotated[Selection, "who connects, of the running ones"] = EVERYONE


@dataclass(frozen=True, slots=True)
class SameAddress:
    """These hosts still have the mesh addresses that they had at the start, in all meshes that they have not left."""

    hosts: Annotated[Selection, "which hosts, of those whose daemon is up"] = EVERYONE


@dataclass(frozen=True, slots=True)
class NoInterfaceLeft:
    """These hosts have no WireGuard interface left."""

    hosts: Annotated[Selection, "hosts whose daemon has ended or has left all meshes"]


@dataclass(frozen=True, slots=True)
class Bounded:
    """No daemon ever exceeded these limits."""

    queue: Annotated[Count, "messages waiting for one actor"] = QUEUE
    memory: Annotated[Mebibytes, "memory of a daemon, in MiB"] = MEMORY
    rate: Annotated[Count, "messages a second that a host sends, over ten seconds or longer; 0 is no limit"] = ANY_RATE


@dataclass(frozen=True, slots=True)
class Told:
    """The `status` of each of these hosts has shown this problem at some time since the start."""

    problem: Annotated[ProblemCode, "the code of the problem"]
    hosts: Annotated[Selection, "which hosts"]


@dataclass(frozen=True, slots=True)
class Hidden:
    """No running member that cannot reach these hosts lists them."""

    hosts: Annotated[Selection, "ephemeral members"]
    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class Dropped:
    """No running member has the records of these hosts any more."""

    hosts: Annotated[Selection, "former ephemeral members"]
    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class Kept:
    """All running members have the records of these hosts."""

    hosts: Annotated[Selection, "present or former members"]
    mesh: Mesh = FIRST_MESH


@dataclass(frozen=True, slots=True)
class Outage:
    """No pair of hosts with `traffic` between them was without an answer for longer than this."""

    longest: Annotated[Seconds, "the longest time, of all pairs and over the whole run"]


@dataclass(frozen=True, slots=True)
class ShownPathWorks:
    """No host's `traffic` was without an answer for longer than this, while `members` there showed a path to the
    receiver. Paths are compared once a second."""

    longest: Annotated[Seconds, "the time that a daemon may take to notice an outage"]


@dataclass(frozen=True, slots=True)
class PacketLoss:
    """Of the latest `traffic` of each pair of these hosts, at most this share got no answer."""

    at_most: Annotated[Share, "the share for the worst pair"]
    during: _During = TRAFFIC_WINDOW
    hosts: Annotated[Selection, "who sends"] = EVERYONE
    to: Annotated[Selection, "to whom"] = EVERYONE


@dataclass(frozen=True, slots=True)
class Latency:
    """The latest `traffic` of each pair of these hosts got answers, and its median round trip took at most so long."""

    at_most: Annotated[Seconds, "the median for the worst pair"]
    during: _During = TRAFFIC_WINDOW
    hosts: Annotated[Selection, "who sends"] = EVERYONE
    to: Annotated[Selection, "to whom"] = EVERYONE


@dataclass(frozen=True, slots=True)
class RelayedBy:
    """Each of these clients has chosen one of these peers as its relay."""

    hosts: Annotated[Selection, "which clients, of the running ones"]
    peers: Annotated[Selection, "the right relays"]


@dataclass(frozen=True, slots=True)
class NotRelayedBy:
    """Each of these clients has chosen a relay, and it is none of these peers."""

    hosts: Annotated[Selection, "which clients, of the running ones"]
    peers: Annotated[Selection, "the wrong relays"]


@dataclass(frozen=True, slots=True)
class RelayChanges:
    """None of these clients has changed its relay more often than this. Relays are compared once a second."""

    at_most: Annotated[Count, "the changes of one client, over the whole run"]
    hosts: Annotated[Selection, "which clients"] = EVERYONE


Check = (
    Converged | KnownByAll | Reachable | Unreachable | ByPath | OneLeader | NoLiveNodePruned | NoLoop | SharesWithin
    | LeadsThrough | SameAddress | NoInterfaceLeft | Bounded | Told | Hidden | Dropped | Kept | Outage | PacketLoss
    | Latency | RelayedBy | NotRelayedBy | RelayChanges | ShownPathWorks | ServedBy
)  # fmt: skip
CHECKS: dict[str, type[Check]] = classes_by_keyword(Check)
CUMULATIVE_CHECKS = (NoLiveNodePruned, NoLoop, Bounded, Outage, RelayChanges, ShownPathWorks)
"""Checks over the whole run so far. Once one has failed, it never passes again."""
TRAFFIC_CHECKS = (Outage, ShownPathWorks, PacketLoss, Latency)
"""Checks that count the packets of `traffic`."""
WORDS = {kind: word for word, kind in CHECKS.items()}
