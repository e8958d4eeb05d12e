"""Decides what a host needs for IPv4, exits and shared networks, from the routes of its meshes.

`actors/exit.py` applies the plan. After `smeg-cli exit use`, traffic is guarded at once, even if there is no exit yet.
With `acceptDefaults`, this begins with the first exit.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from ipaddress import IPv4Network

from smeg import messages as m
from smeg.core import Message
from smeg.documents.addresses import overlay_prefix
from smeg.errors import Problem
from smeg.model import ipv4
from smeg.model.exits import ExitSwitch
from smeg.model.host_plan import Attachment, GuardSettings, HostPlan, Offered
from smeg.model.load_sharing import DEFAULT
from smeg.model.members import Members
from smeg.model.route_policy import RoutePolicy
from smeg.model.shared_here import SharedHere
from smeg.model.shares import range_of
from smeg.routing.problems import exit_gone, ipv4_clash


class HostPlanner:
    """`was_guarded`: an earlier daemon has kept internet traffic inside the tunnel to an exit."""

    def __init__(self, policy: RoutePolicy, switch: ExitSwitch, shared: SharedHere, was_guarded: bool) -> None:
        translated = frozenset(network for network, is_translated in shared.ipv6.items() if is_translated)
        behind = policy.behind - {DEFAULT}
        self._offered = Offered(switch.offer is True, behind, translated, shared.ipv4)
        # Only `smeg-cli exit use` sends IPv4 through the exit. `acceptDefaults` is about IPv6.
        self._guard = GuardSettings(
            ipv4=switch.use is True, or_direct=switch.or_direct, offered=frozenset(self._offered.networks)
        )
        self._uses_exit = policy.uses_exit
        self.is_guarded = policy.uses_exit and (self._guard.ipv4 or was_guarded)
        """Whether internet traffic has to take an exit."""
        self.last_exit = ""
        """The name of the exit that was used last."""
        self._members: dict[str, Members] = {}
        self._interfaces: dict[str, str] = {}
        self.former_interfaces: set[str] = set()
        """Interfaces with former keys. They have no part in any plan."""
        self._routes: dict[str, m.RoutesChanged] = {}
        self._has_static_clients: dict[str, bool] = {}

    def handle(self, message: Message) -> None:
        match message:
            case m.MembersChanged(mesh):
                self._members[mesh] = message.members
            case m.DeviceReady(mesh, interface):
                self._interfaces[mesh] = interface
                self.former_interfaces.add(message.former_interface)
            case m.StaticClientsServed(mesh):
                self._has_static_clients[mesh] = bool(message.clients)
            case m.RoutesChanged(mesh):
                self._routes[mesh] = message
                if self._uses_exit and self._has_exit():
                    self.is_guarded = True
            case m.MeshStopped(mesh):
                for by_mesh in (self._members, self._interfaces, self._routes, self._has_static_clients):
                    by_mesh.pop(mesh, None)
        self.last_exit = min(self._exit_names(), default=self.last_exit)

    @property
    def interfaces(self) -> frozenset[str]:
        """The interfaces whose routes are known."""
        return frozenset(interface for mesh, interface in self._interfaces.items() if mesh in self._routes)

    def plan(self, occupied: Collection[IPv4Network] = ()) -> HostPlan:
        """`occupied` are the IPv4 networks that this host reaches outside the meshes."""
        attachments: list[Attachment] = []
        clash = None
        for wanted in self._attachments():
            taken = [*occupied, *(other.network for other in attachments)]
            if any(map(wanted.network.overlaps, taken)):
                clash = clash or ipv4_clash(wanted.network, taken)
            elif wanted.static_clients is not None and any(map(wanted.static_clients.overlaps, occupied)):
                attachments.append(replace(wanted, static_clients=None))
            else:
                attachments.append(wanted)
        detached = self.interfaces - {each.interface for each in attachments}
        guard = self._guard if self.is_guarded else None
        return HostPlan(tuple(attachments), detached, guard, self._offer(attachments), clash)

    def awaits_exit(self) -> bool:
        """Whether traffic has to take an exit, but there is none yet for one of its families."""
        if not self.is_guarded:
            return False
        if self._guard.ipv4:
            return not any(attachment.has_exit for attachment in self._attachments())
        return not self._has_exit()

    def blocked_problem(self) -> Problem | None:
        """The problem that internet traffic is blocked, because there is no exit."""
        if not self.is_guarded or self._guard.or_direct or self._has_exit():
            return None
        return exit_gone(self.last_exit, self._guard.ipv4)

    def _has_exit(self) -> bool:
        return any(route.prefix == DEFAULT for each in self._routes.values() for route in each.routes)

    def _exit_names(self) -> list[str]:
        return [
            members[route.via].record.name
            for mesh, members in self._members.items()
            if mesh in self._routes
            for route in self._routes[mesh].routes
            if route.prefix == DEFAULT and route.via in members
        ]

    def _attachments(self) -> list[Attachment]:
        found = [
            Attachment(
                self._interfaces[mesh],
                routes.address.ip,
                routes.address.network,
                overlay_prefix(mesh),
                any(route.prefix == ipv4.EVERYTHING for route in routes.ipv4),
                routes.beyond,
                ipv4.static_client_network(mesh) if self._has_static_clients.get(mesh) else None,
            )
            for mesh, routes in sorted(self._routes.items())
            if routes.address is not None and mesh in self._interfaces
        ]
        return sorted(found, key=lambda attachment: not attachment.has_exit)

    def _offer(self, attachments: Collection[Attachment]) -> Offered | None:
        """A host with IPv4 needs the filter even if it offers nothing: Docker, for example, turns on forwarding."""
        offered = self._offered
        if not (attachments or offered.is_exit or offered.translated or offered.shares):
            return None
        ranges = {
            part: share.network
            for routes in self._routes.values()
            for share in routes.shares
            if routes.address is not None and (part := range_of(routes.address.network, share))
        }
        static_clients = tuple(each.static_clients for each in attachments if each.static_clients is not None)
        return replace(offered, static_clients=static_clients, ranges=ranges)
