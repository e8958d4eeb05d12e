"""Measures the paths that are in use on one interface: how good they are, and how large packets may be to get
through."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network
from math import inf

from smeg import messages as m
from smeg.core import Message
from smeg.device.interface import Interface
from smeg.device.interface_planner import InterfacePlanner
from smeg.device.route_sizes import route_sizes
from smeg.documents.keys import NodeKey
from smeg.model.device import Table
from smeg.schedule import Schedule
from smeg.tunnels.measured_paths import MeasuredPaths
from smeg.tunnels.path_size import SMALL
from smeg.tunnels.underlay import Underlay

HOST_PING = 0
"""The number of an echo request that only tests whether a host is up."""
HOST_PING_WAIT = 0.2
"""Seconds from such a request until the actor reads the reply."""


class PathMeter:
    def __init__(self, interface: Interface, planner: InterfacePlanner, underlay: Underlay) -> None:
        self._name = interface.name
        self._interface = interface
        self._planner = planner
        self._underlay = underlay
        self._paths = MeasuredPaths()
        self._sizes: Mapping[tuple[Table, IPv6Network], int] | None = None
        """The packet sizes that the interface was given last. None if it may still have those of an earlier daemon."""
        self._reported = m.PathsMeasured(planner.view.mesh, 0, {})
        self._answers_at = inf
        """When to read the reply to a ping of a host."""

    def opened(self) -> None:
        """The interface was opened. It may be another one than before."""
        self._sizes = None

    def used(self, members: Iterable[NodeKey], now: float) -> None:
        """This host exchanges packets with these members. If only small packets get through to one that uses a relay,
        the path to the relay may be the reason, so it is measured, too."""
        relayed = self._planner.relayed
        relays = {relayed[key] for key in self._paths.small_packets_only() & relayed.keys()}
        self._paths.used({*members, *relays}, self._planner.view.mtu, now)

    def moved(self) -> None:
        """Packets may take other paths from now on."""
        self._paths.restart()

    def ping_host(self, key: NodeKey, now: float) -> None:
        """Test whether the host of a member is up."""
        member = self._planner.view.members.get(key)
        if member is not None:
            self._underlay.echo(self._name, member.address, HOST_PING, SMALL)
            self._answers_at = now + HOST_PING_WAIT

    def act(self, schedule: Schedule) -> list[Message]:
        """Read the answers, send the echo requests that are due, and report the results."""
        if not schedule.is_due(min(self._answers_at, self._paths.next_deadline())):
            return []
        members, now, out = self._planner.view.members, schedule.now, list[Message]()
        self._answers_at = inf
        for address, number, seconds in self._underlay.echoes():
            key = members.at(address)
            if key is not None and number == HOST_PING:
                out.append(m.HostProbeAnswered(self._reported.mesh, key))
            elif key is not None:
                self._paths.answered(key, number, seconds)
        for echo in self._paths.due(now):
            if echo.to in members:
                self._underlay.echo(self._name, members[echo.to].address, echo.number, echo.size)
        device = self._interface.without_peers()
        if device is not None:
            sizes = route_sizes(self._planner.view, device, self._paths.sizes())
            if sizes != self._sizes and self._interface.limit_packet_sizes(sizes):
                self._sizes = sizes
        paths = self._paths.quality()
        if paths == self._reported.paths:
            return out
        self._reported = m.PathsMeasured(self._reported.mesh, self._reported.version + 1, paths)
        return [*out, self._reported]
