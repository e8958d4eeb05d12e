"""Measures the RTT, the packet loss and the path MTU of the paths that are in use.

While this host exchanges packets with a member, it sends the member an ICMPv6 echo request every few seconds, which the
member's kernel answers. `smeg/paths/evidence/path_mtu.py` adds larger requests. If these get no reply,

- the routes to and through the member get a smaller MTU (`route_mtus.py`; the Host actor sets those of IPv4);
- and if even the smallest MTU is too large, `PathsMeasured` makes the Paths actor try WireGuard over TCP.

The path to a device is measured in the same way, but only for the MTU of its routes. Its WireGuard key takes the place
of a member's key, also in `Route.via`. The same echo socket also tests whether a member's host is up (`ping_host`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Container, Iterable, Mapping
from ipaddress import IPv4Network, IPv6Address, IPv6Network
from itertools import count
from math import inf
from statistics import median_high

from msgspec import Struct, field

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_address
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.interface.interface import Interface
from smeg.interface.interface_planner import InterfacePlanner
from smeg.interface.route_mtus import device_routes, ipv4_route_mtus, ipv6_route_mtus
from smeg.interface.underlay import Underlay
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tracked_map import changed_keys
from smeg.model.tunnels.interface import Quality, Table
from smeg.paths.evidence.path_mtu import MIN_MTU, SMALL_PROBE, PathMtuSearch
from smeg.paths.evidence.traffic import longest_matches
from smeg.schedule import Schedule

ECHO_INTERVAL = 5.0
"""Seconds between two echo requests."""
RELAYED_DELAY = 1.5
"""Seconds before a new path through a relay is measured. Most are replaced by a direct path before that."""
ECHO_TIMEOUT = 5.0
"""Seconds after which an echo request counts as lost."""
ECHOES_AVERAGED = 20
"""The number of echo requests from which the round-trip time and the loss are computed."""
OUTAGE_ECHOES = 5
"""So many lost requests in a row are an outage. Once the path works again, they do not count as loss."""
USED_FOR = 30.0
"""Seconds after the last packet for which a path's results are reported. Measuring pauses after `ECHO_INTERVAL`."""
REMEMBER_MTU_FOR = 600.0
"""Seconds after that for which the MTU of a path is remembered."""
MAX_MEASURED = 32
"""The most paths that are measured or remembered."""
HOST_PING = 0
"""The sequence number of an echo request that only tests whether a host is up."""
HOST_PING_WAIT = 0.2
"""Seconds from such a request until its reply is read."""


class PathMeter:
    """Sends the echo requests of `MeasuredPaths` and applies the results. `margin` extends delays on slow links."""

    def __init__(
        self, interface: Interface, planner: InterfacePlanner, underlay: Underlay, margin: TimeoutMargin[bytes]
    ) -> None:
        self._margin = margin
        self._interface = interface
        self._planner = planner
        self._underlay = underlay
        self._paths = MeasuredPaths()
        self._member_mtus: Mapping[NodeKey, int] = {}
        self._route_mtus: Mapping[tuple[Table, IPv6Network], int] | None = None
        """The MTUs that the routes were given last. None if they may still have those of the previous daemon."""
        self._ipv4_mtus: tuple[tuple[IPv4Network, int], ...] = ()
        self._devices: Collection[Route] = ()
        self._mesh = planner.view.mesh
        self._host_reply_at = inf
        self._agreed_paths: Mapping[NodeKey, tuple[NodeKey | None, Endpoint | None, Endpoint | None]] = {}
        """The next hop that was negotiated with each member, and its TCP endpoints, if it has any."""

    def opened(self) -> None:
        """Forget the MTUs of the routes, because the newly opened interface may be another one."""
        self._route_mtus = None

    def note_traffic(self, members: Iterable[NodeKey], addresses: Collection[IPv6Address], now: float) -> None:
        """Measure the paths to these members, and to the devices among these addresses. If only small packets get
        through to a relayed member, the path to its relay is measured, too."""
        view, relayed = self._planner.view, self._planner.relayed
        measured = {*members, *{relayed[key] for key in self._paths.small_packets_only() & relayed.keys()}}
        self._devices = device_routes(view, self._interface.planned)
        devices = longest_matches(addresses, self._devices)
        self._paths.note_traffic([*measured, *devices], view.mtu, now, relayed, self._margin.direct_path_delay)

    def restart(self, members: Container[NodeKey]) -> None:
        self._paths.restart(members)

    def paths_changed(self) -> None:
        """Measure the paths again that were renegotiated. A changed path to a peer may concern all members."""
        view, before = self._planner.view, self._agreed_paths
        paths = ((key, (each.agreement.hop_to(key), each.chosen_tcp, each.tcp)) for key, each in view.states.items())
        self._agreed_paths = {key: path for key, path in paths if any(path)}
        changed = changed_keys(before, self._agreed_paths)
        concerns_all = any(map(view.members.rings.is_peer, changed))  # `rings`: the hash rings of the peers.
        self._paths.restart(None if concerns_all else changed)

    def ping_host(self, key: NodeKey, now: float) -> None:
        self._send(Echo(key, HOST_PING, SMALL_PROBE))
        self._host_reply_at = now + HOST_PING_WAIT

    def act(self, schedule: Schedule) -> list[Message]:
        if schedule.is_due(self._host_reply_at):
            self._host_reply_at = inf  # The timer only wakes the actor, so that the reply is read below.
        out = self._read_replies()
        echoes = self._paths.take_due(schedule)
        for echo in echoes:
            self._send(echo)
        may_have_lower_mtus = self._route_mtus is None or bool(self._route_mtus)
        # Such routes may have changed, so each round of requests checks them.
        if (echoes and may_have_lower_mtus) or self._paths.mtus() != self._member_mtus:
            self._apply_route_mtus()
        members = self._planner.view.members
        quality = {key: each for key, each in self._paths.quality().items() if key in members}
        return [*out, m.PathsMeasured(self._mesh, quality), m.Ipv4MtusChanged(self._mesh, self._ipv4_mtus)]

    def _send(self, echo: Echo) -> None:
        member = self._planner.view.members.get(echo.to)
        if member is not None:
            self._underlay.send_echo(self._interface.name, member.address, echo.number, echo.size)
        elif any(route.via == echo.to for route in self._devices):
            self._underlay.send_echo(self._interface.name, overlay_address(self._mesh, echo.to), echo.number, echo.size)

    def _read_replies(self) -> list[Message]:
        out: list[Message] = []
        for address, number, seconds in self._underlay.take_echo_replies():
            key = self._planner.view.members.at(address) or min(longest_matches([address], self._devices), default=None)
            if key is not None and number == HOST_PING:
                out.append(m.HostProbeAnswered(self._mesh, key))
            elif key is not None:
                self._paths.record_reply(key, number, seconds)
        return out

    def _apply_route_mtus(self) -> None:
        state = self._interface.without_peers()
        if state is not None:
            self._member_mtus = self._paths.mtus()
            self._ipv4_mtus = ipv4_route_mtus(self._planner.view, self._member_mtus, self._devices)
            route_mtus = ipv6_route_mtus(self._planner.view, state, self._member_mtus, self._devices)
            if route_mtus != self._route_mtus and self._interface.limit_packet_sizes(route_mtus):
                self._route_mtus = route_mtus


class Echo(Struct, frozen=True):
    to: NodeKey
    number: int
    size: int
    """Bytes of the whole packet."""


class _Path(Struct):
    search: PathMtuSearch
    used_at: float
    begins_at: float
    is_idle: bool = False
    echo_at: float = -inf
    unanswered: dict[int, tuple[int, float]] = field(default_factory=dict)
    """By the number of the request: its size, and when it was sent."""
    round_trips: deque[float | None] = field(default_factory=lambda: deque(maxlen=ECHOES_AVERAGED))
    """Seconds for each of the last small requests. None for one that was lost."""

    def restart(self) -> None:
        self.begins_at = self.echo_at = -inf
        self.search.restart()
        self.unanswered.clear()
        self.round_trips.clear()

    def expire(self, now: float) -> None:
        for number, (size, sent_at) in list(self.unanswered.items()):
            if now - sent_at >= ECHO_TIMEOUT:
                del self.unanswered[number]
                # Before the first answer the tunnel may not be ready yet.
                if size == SMALL_PROBE and self.round_trips:
                    self.round_trips.append(None)

    def take_due_sizes(self, schedule: Schedule) -> list[int]:
        if schedule.now < self.begins_at:
            schedule.wake_at(self.begins_at)
            return []
        if schedule.now >= self.used_at + ECHO_INTERVAL and not self.search.is_searching:
            return []
        sizes = self.search.take_due(schedule)
        if schedule.is_due(self.echo_at) or SMALL_PROBE in sizes:
            # All paths share these times, so that one wake-up serves them.
            self.echo_at = round(schedule.now / ECHO_INTERVAL + 1) * ECHO_INTERVAL
            return [*(size for size in sizes if size != SMALL_PROBE), SMALL_PROBE]
        return sizes


class MeasuredPaths:
    """The measurements of one mesh. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._paths: dict[NodeKey, _Path] = {}
        self._mtu = 0
        self._numbers = count(1)

    def note_traffic(
        self, members: Iterable[NodeKey], mtu: int, now: float, relayed: Container[NodeKey] = (), delay: float = 0.0
    ) -> None:
        """Note traffic with these members. `mtu` is the interface's. A new `relayed` path waits `delay` longer."""
        if mtu != self._mtu:
            self._mtu = mtu
            self._paths.clear()
        for key in members:
            path = self._paths.get(key)
            if path is not None:
                if path.is_idle:
                    path.restart()
                path.is_idle = False
                path.used_at = now
            elif self._try_make_room():
                begins_at = now + RELAYED_DELAY + delay if key in relayed else -inf
                self._paths[key] = _Path(PathMtuSearch(mtu), now, begins_at)

    def _try_make_room(self) -> bool:
        """If necessary, forget the path that has been idle for the longest time. Returns whether there is room."""
        if len(self._paths) < MAX_MEASURED:
            return True
        oldest = min(self._paths, key=lambda key: self._paths[key].used_at)
        if not self._paths[oldest].is_idle:
            return False
        del self._paths[oldest]
        return True

    def restart(self, members: Container[NodeKey] | None = None) -> None:
        """Measure the paths to these members again, by default all paths: they may be other ones now."""
        for key, path in self._paths.items():
            if members is None or key in members:
                path.restart()

    def take_due(self, schedule: Schedule) -> list[Echo]:
        echoes = []
        for key, path in list(self._paths.items()):
            path.expire(schedule.now)
            path.is_idle = path.is_idle or schedule.is_due(path.used_at + USED_FOR, slack=USED_FOR / 2)  # Timer slack.
            if path.is_idle:
                if schedule.is_due(path.used_at + USED_FOR + REMEMBER_MTU_FOR):
                    del self._paths[key]
                continue
            for size in path.take_due_sizes(schedule):
                echo = Echo(key, next(self._numbers), size)
                path.unanswered[echo.number] = size, schedule.now
                echoes.append(echo)
        return echoes

    def record_reply(self, key: NodeKey, number: int, seconds: float) -> None:
        """Record a reply. `seconds` is computed from a timestamp in the reply, and so cannot be trusted."""
        path = self._paths.get(key)
        if path is None or number not in path.unanswered or seconds > ECHO_TIMEOUT:
            return
        size, sent_at = path.unanswered.pop(number)
        if size == SMALL_PROBE:
            ends_outage = [*path.round_trips][-OUTAGE_ECHOES:] == [None] * OUTAGE_ECHOES
            if ends_outage:
                path.round_trips.clear()
                path.unanswered = {later: sent for later, sent in path.unanswered.items() if later > number}
            path.round_trips.append(seconds)
            path.search.round_trip = seconds
        path.search.note_answer(size, sent_at)

    def mtus(self) -> dict[NodeKey, int]:
        """The MTU for each member for which it is less than that of the interface."""
        mtus = {key: path.search.size for key, path in self._paths.items()}
        return {key: max(mtu, MIN_MTU) for key, mtu in mtus.items() if mtu < self._mtu}

    def small_packets_only(self) -> frozenset[NodeKey]:
        """The members in use to which only small packets get through."""
        return frozenset(key for key, path in self._paths.items() if path.search.size < MIN_MTU and not path.is_idle)

    def quality(self) -> Mapping[NodeKey, Quality]:
        """The quality of the paths in use. Members that answer no request are missing."""
        qualities = {}
        for key, path in self._paths.items():
            times = [time for time in path.round_trips if time is not None]
            if times and not path.is_idle:
                qualities[key] = Quality(median_high(times), 1 - len(times) / len(path.round_trips), path.search.size)
        return qualities
