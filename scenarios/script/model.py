"""Defines a parsed scenario script: its hosts, meshes, timeline and expectations, independent of YAML and testbeds."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum
from ipaddress import IPv6Network
from math import floor
from typing import Annotated, Literal

from scenarios.script.actions import Action, Throttle
from scenarios.script.expectations import Check
from scenarios.script.selectors import Named, Part, Selection, Some
from scenarios.script.values import NO_REGION, RegionName, Seconds, Share
from smeg.errors import LocalError

REST = "rest"
GroupSize = int | Share | Literal["rest"]
NO_TIME = Seconds(0.0)
DEFAULT_RUN_ON = Seconds(10.0)
NO_LOSS = Share(0.0)
NO_CPU_LIMIT = Share(0.0)
SETTINGS = {
    "heartBeatInterval": "heartbeat_interval",
    "suspectAfter": "suspect_after",
    "restartGrace": "restart_grace",
    "repairInterval": "repair_interval",
    "hideAfter": "hide_after",
}
"""The configuration keys (all durations) that a script can set for all daemons, with the simulator's names."""
MIN_NODES = 2
MAX_NODES = 20_000
"""The smallest and the largest number of hosts in a run."""


class Begins(Enum):
    """The state of a group's hosts when the timeline begins."""

    MEMBER = "member"
    OUTSIDE = "outside"
    """The daemon runs, but is in no mesh."""
    OFF = "off"
    """The hosts are members, but are switched off."""


@dataclass(frozen=True, slots=True)
class Group:
    """Hosts of one kind, called `NAME-1`, `NAME-2` and so on."""

    name: str
    count: Annotated[GroupSize, "how many hosts; `rest` is what the other groups leave"]
    role: Annotated[Literal["peer", "client"], "as in the configuration of the daemon"] = "peer"
    nat: Annotated[bool, "whether each is behind a NAT of its own; for clients"] = False
    ports: Annotated[
        Literal["kept", "random"],
        "kept: their NATs leave ports as they are; random: they use another port for each destination",
    ] = "kept"
    lan: Annotated[Literal["own", "shared"], "shared: all of them are behind one NAT, in one network"] = "own"
    firewall: Annotated[bool, "whether a firewall drops packets from outside that are not answers; for clients"] = False
    udp: Annotated[bool, "whether UDP, which WireGuard uses, gets through"] = True
    latency: Annotated[Seconds, "latency of their links in each direction, added to the usual one"] = NO_TIME
    loss: Annotated[Share, "share of the messages that their links lose"] = NO_LOSS
    families: Annotated[Literal["both", "ipv4", "ipv6"], "the address families of their links"] = "both"
    begins: Annotated[Begins, "member; outside: a daemon without a mesh; off: a member whose host is switched off"] = (
        Begins.MEMBER
    )
    advertises: Annotated[tuple[IPv6Network, ...], "the network behind each of them"] = ()
    certified: Annotated[Seconds, "how long their certificates are valid; 0 is as long as the mesh's"] = NO_TIME
    speaks: Annotated[
        Literal["this", "later"], "the version; a later one sends messages that this one does not know"
    ] = "this"
    line: int = field(default=1, compare=False)
    """The line in the script."""
    processor: Annotated[
        Share, "the share of a core that each has; with this key, the work of all hosts takes time"
    ] = NO_CPU_LIMIT
    region: Annotated[RegionName, "where they are; with this key, probes have latency and loss, too"] = NO_REGION
    distance: Annotated[Seconds, "between two regions, each direction takes the distances of both groups longer"] = (
        NO_TIME
    )
    pings: Annotated[bool, "whether they answer the echo requests of other daemons; `traffic` always passes"] = True

    @property
    def has_special_network(self) -> bool:
        """Whether anything but an ordinary NAT restricts the packets of these hosts."""
        has_special_nat = self.ports != "kept" or self.lan != "own"
        return has_special_nat or self.firewall or not self.udp or not self.pings or self.families != "both"


@dataclass(frozen=True, slots=True)
class Event:
    """An action in the timeline, and when it happens."""

    line: int
    action: Action
    name: str
    """The event's `as`, or its verb."""
    at: Seconds | None = None
    """Seconds since the end of setup, when the meshes are formed and idle."""
    after: Check | None = None
    """A condition that must hold first. It is polled once the previous event is over."""
    wait: Seconds = NO_TIME
    """How long to wait after that check holds, or after the previous event if there is no check."""


class When(Enum):
    ALWAYS = "always"
    EVENTUALLY = "eventually"
    AT_END = "at-end"


@dataclass(frozen=True, slots=True)
class Expectation:
    line: int
    when: When
    check: Check
    text: str
    """The check as it is written in the script."""
    within: Seconds = NO_TIME
    """For an `eventually` expectation: its timeout."""
    after: str = ""
    """The event that starts the timeout. Empty for the last event."""

    @property
    def about(self) -> str:
        """The name of the expectation in verdicts."""
        return f"{self.when.value}: {self.text}"


@dataclass(frozen=True, slots=True)
class Script:
    name: str
    about: str
    nodes: int
    hosts: tuple[Group, ...]
    meshes: dict[str, tuple[str, ...]]
    """The groups of each mesh. `founders` says which host creates it."""
    bridges: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """By group: the meshes that it bridges."""
    settings: dict[str, Seconds] = field(default_factory=dict)
    timeline: tuple[Event, ...] = ()
    expect: tuple[Expectation, ...] = ()
    lasts: Seconds = DEFAULT_RUN_ON
    """The minimum time for which the run continues after the last event."""
    source: str = field(default="", compare=False)
    """The file from which `text` was read."""
    text: str = field(default="", compare=False)

    def group(self, name: str) -> Group:
        return next(group for group in self.hosts if group.name == name)

    def index_of(self, event: str) -> int:
        """The position of the event with this name in the timeline. If something refers to an event, its name is
        unique. An empty name means the last event. Returns -1 if there is no such event."""
        if not event:
            return len(self.timeline) - 1
        return next((index for index, one in enumerate(self.timeline) if one.name == event), -1)

    def schedule(self) -> list[tuple[float, float]]:
        """For each event: the earliest possible start and end, in seconds."""
        found: list[tuple[float, float]] = []
        begins = 0.0
        busy_until = 0.0
        for event in self.timeline:
            due = float(event.at) if event.at is not None else busy_until + float(event.wait)
            begins = max(due, begins)
            busy_until = begins + event.action.busy_for
            found.append((begins, max(busy_until, begins + event.action.duration)))
        return found

    def mesh(self, name: str) -> str:
        """Resolve the empty name to the first mesh."""
        return name or next(iter(self.meshes), "")

    def possible_groups(self, selection: Selection) -> list[Group]:
        """The groups from which a selection may pick hosts, as far as its names tell."""
        names: set[str] = set()
        for selector in selection:
            match selector:
                case Named(name) | Part(_, name) | Some(_, name) if name:
                    names |= {name, group_of(name)}
                case _:
                    return list(self.hosts)
        return [group for group in self.hosts if group.name in names]

    def first_members(self, mesh: str, nodes: int) -> list[str]:
        """The hosts that are members at the start. The founder comes first: the first peer that is up."""
        groups = {name: group for name, group in self.names(nodes) if mesh in self.meshes_of(group)}
        return sorted(groups, key=lambda host: (groups[host].role == "client", groups[host].begins is Begins.OFF))

    def founders(self, nodes: int) -> dict[str, str]:
        """By mesh: the host that creates it."""
        return {mesh: self.first_members(mesh, nodes)[0] for mesh in self.meshes}

    def actions_and_checks(self) -> list[tuple[int, Action | Check]]:
        """All actions and checks, each with its line."""
        found: list[tuple[int, Action | Check]] = []
        for event in self.timeline:
            found.append((event.line, event.action))
            if event.after is not None:
                found.append((event.line, event.after))
        found += [(one.line, one.check) for one in self.expect]
        return found

    def uses(self, *kinds: type[Action | Check]) -> bool:
        """Whether the script has an action or a check of one of these kinds."""
        return any(isinstance(each, kinds) for _, each in self.actions_and_checks())

    def meshes_of(self, group: Group) -> tuple[str, ...]:
        """The meshes in which the hosts of a group are members at the start."""
        if group.begins is Begins.OUTSIDE:
            return ()
        bridged = self.bridges.get(group.name, ())
        return tuple(mesh for mesh, groups in self.meshes.items() if group.name in groups or mesh in bridged)

    @property
    def has_exits(self) -> bool:
        """Whether a host advertises a prefix, as an exit node or a subnet router."""
        return any(group.advertises for group in self.hosts)

    @property
    def has_processors(self) -> bool:
        """Whether the simulator has to model CPU time."""
        return self.uses(Throttle) or any(group.processor for group in self.hosts)

    @property
    def fixed(self) -> int:
        """The total number of hosts if every group has a fixed size, otherwise 0."""
        sizes = [group.count for group in self.hosts if isinstance(group.count, int)]
        return sum(sizes) if len(sizes) == len(self.hosts) else 0

    def counts(self, nodes: int) -> dict[str, int]:
        """The size of each group in a run with `nodes` hosts. Raises `LocalError` if the groups do not add up."""
        counts = {group.name: _group_size(group, nodes) for group in self.hosts if group.count != REST}
        spare = nodes - sum(counts.values())
        rest_groups = [group.name for group in self.hosts if group.count == REST]
        where = f"{self.source or self.name}:{min(group.line for group in self.hosts)}: hosts"

        if spare < len(rest_groups):
            minimum = sum(counts.values()) + len(rest_groups)
            hint = f"at least --nodes {minimum}, or `nodes: {minimum}` in the script"
            raise LocalError("too-few-nodes", f"{where}: need more than {nodes} in all", hint)

        # Percentages are rounded down, so a few hosts may be left over.
        max_spare = 0 if self.fixed else len(self.hosts) - 1
        if not rest_groups and spare > max_spare:
            hint = "a group with `count: rest`"
            if self.fixed:
                hint = f"--nodes {self.fixed}, or {hint}"
            raise LocalError("too-many-nodes", f"{where}: their counts add up to {nodes - spare}, not {nodes}", hint)

        # The spare hosts go to these groups in round-robin order.
        for index, name in enumerate(rest_groups):
            counts[name] = len(range(index, spare, len(rest_groups)))
        return {group.name: counts[group.name] for group in self.hosts}

    def names(self, nodes: int) -> Iterator[tuple[str, Group]]:
        """Yield the name and the group of each host."""
        counts = self.counts(nodes)
        for group in self.hosts:
            for number in range(1, counts[group.name] + 1):
                yield f"{group.name}-{number}", group


def group_of(host: str) -> str:
    return host.rpartition("-")[0]


def _group_size(group: Group, nodes: int) -> int:
    """The size of a group that does not depend on the sizes of other groups."""
    if isinstance(group.count, int):
        return group.count
    assert isinstance(group.count, float)
    return max(1, floor(group.count * nodes))
