"""Computes the hops ("steps") of a packet from this node to a destination, each with its reason, for `smeg-cli why`.

Within a mesh, the hops follow the path to a member (`actors/control/reports/paths/path_reports.py`). Beyond it they
follow a route (`actors/control/reports/routes/route_reports.py`). No packet is sent: this is the intended path, which
`actors/host/edges/trace_check.py` compares with the kernel's route lookup. In a `MeshView`, `plan` is the WireGuard
configuration, and `table` has the members by key.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_address
from typing import NamedTuple

from actors.control.reports.access.guest_crossings import own_refusal
from actors.control.reports.paths.path_reports import (
    MemberPaths,
    PathReport,
    describe_relay_choice,
    no_relay_reason,
    pruned_reason,
)
from actors.control.reports.routes.denied_exits import present_denials
from actors.control.reports.routes.route_reports import RouteReports
from actors.control.reports.routes.service_addresses import ServiceReport, service_at
from actors.control.reports.routes.withheld_offers import MAX_NOTES
from actors.control.reports.shared.lookup import find_host
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.shared.without_tunnels import why_no_tunnel
from actors.control.reports.why.no_route import is_on_internet, why_unrouted, why_unserved
from actors.control.reports.why.subnet_routers import last_resort_notes, mapped_subnet_notes, subnet_routers_for
from smeg.commands.routes import Step, Trace
from smeg.documents.addresses import host_prefix, overlay_prefix
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import ALL_IPV4, unmapped
from smeg.model.host_setup.host_plan import Ipv4Clash
from smeg.model.host_setup.kernel_routing import Address, Network
from smeg.model.routes.candidate_routes import CandidateRoute
from smeg.model.routes.exit_choice import USER_PREFIX
from smeg.model.routes.load_balancing import DEFAULT_ROUTE, is_part_of_default, part_of
from smeg.util.notation import first_few

_BROADCAST = IPv4Address("255.255.255.255")
_OUTSIDE_MESH = ""  # The `mesh` of a step that leads out of all meshes.


class _Ipv4Route(NamedTuple):
    view: MeshView
    network: IPv4Network
    via: NodeKey


class Tracer:
    """A traceroute that is computed from this node's view of its meshes and routes."""

    def __init__(self, routes: RouteReports, now: float = 0.0) -> None:
        """`now` is in monotonic seconds."""
        self._routes = routes
        self._own = routes.own
        self._views = routes.views
        self._wall = routes.wall
        self._now = now

    def why(self, text: str) -> Trace:
        """Trace to a name or an address. For a member, the result also has the path's RTT and loss, and the endpoints
        that were tried. Raises `LocalError` for an unknown destination."""
        to = self._resolve_destination(text)
        if to.is_multicast or to == _BROADCAST:
            problem = "a mesh carries neither multicast nor broadcast, so mDNS and other LAN discovery do not cross it"
            return {**_empty_trace(str(to)), "reached": False, "problem": problem}
        if isinstance(to, IPv4Address) and (clash := self._clash_at(to)):
            return self._with_nat_notes(self._trace_clash(clash, to), to)
        if report := service_at(self._views.values(), self._own, to):
            return self._with_notes(self._trace_service(report), to)
        if network := self._excepted_network(to):
            step = _step(_OUTSIDE_MESH, "here", str(to), f"{network} is an exception, so it bypasses the exit node")
            return self._with_notes({**_empty_trace(str(to)), "steps": [step]}, to)
        if denial := self._exit_denial(to):
            refused: Trace = {**_empty_trace(str(to)), "reached": False, "problem": denial.message, "hint": denial.hint}
            return self._with_notes(refused, to)
        if isinstance(to, IPv4Address):
            return self._with_notes(self._with_nat_notes(self._trace_ipv4(to), to), to)

        trace = self._with_notes(self._trace_ipv6(to), to)
        if ":" not in text:  # A name stands for both of its host's addresses.
            self._add_ipv4_of_same_host(trace, to)
        for view in self._views.values():
            key = view.table.owner_of_address(to)
            if key is not None and key != self._own:
                paths = PathReport(view, self._own, self._now, self._wall)
                return {**trace, **paths.fields(key), "endpoints": paths.endpoints(key)}
        return trace

    def _add_ipv4_of_same_host(self, trace: Trace, to: IPv6Address) -> None:
        for view, address in self._ipv4_of_same_host(to):
            if view.ipv4_clash is None:
                trace["addresses"].append(str(address))
            else:
                trace["notes"].append(f"{address} is not reached: {view.ipv4_clash.problem.message}")

    def _clash_at(self, to: IPv4Address) -> Ipv4Clash | None:
        """The clash of the mesh into which this host would otherwise route the address."""
        route = self._best_ipv4_route(to)
        if route is None:
            clashes = [view.ipv4_clash for view in self._views.values() if to in view.facts.network]
            return clashes[0] if clashes and all(clashes) else None
        clash = route.view.ipv4_clash
        if clash is None or self._steps_to_own_share(to, [route.network]) or self._excepted_network(to):
            return None
        is_default_route = route.network.prefixlen == 0
        return None if is_default_route and clash.internet is None else clash

    def _trace_clash(self, clash: Ipv4Clash, to: IPv4Address) -> Trace:
        trace = _empty_trace(str(to))
        if clash.internet == "direct" and self._is_for_exit(to):
            trace["steps"] = [_step(_OUTSIDE_MESH, "here", str(to), "the kill switch is off")]
        return {**trace, "reached": False, "problem": clash.problem.message, "hint": clash.problem.hint}

    def _is_for_exit(self, to: Address) -> bool:
        """Whether this node is set to use an exit node, and no mesh or more specific route takes this address."""
        if not self._routes.policy.uses_exit or not is_on_internet(to):
            return False
        if any(to in view.facts.network or to in overlay_prefix(view.id) for view in self._views.values()):
            return False
        if self._steps_to_own_share(to, routed=()) or self._is_offered(to):
            return False
        if isinstance(to, IPv4Address):
            return all(route.network.prefixlen == 0 for route in self._ipv4_routes(to))
        longest = self._longest_route(to)
        return longest is None or is_part_of_default(longest[1].prefix)

    def _is_offered(self, to: Address) -> bool:
        """Whether the address is in a shared subnet or a bridged mesh, which never falls back to an exit node."""
        return any(view.routes is not None and view.routes.offers_with(to) for view in self._views.values())

    def _excepted_network(self, to: Address) -> Network | None:
        """The network of `exit use --except` because of which packets to this address leave directly."""
        networks = self._routes.policy.exit_exceptions.networks
        network = next((each for each in networks if to in each), None)
        return network if network is not None and self._is_for_exit(to) else None

    def _excepted_user_notes(self, to: Address) -> Iterator[str]:
        users = self._routes.policy.exit_exceptions.users
        if users and self._is_for_exit(to) and self._excepted_network(to) is None:
            names = first_few(f"{USER_PREFIX}{user}" for user in users)
            yield f"packets of {names} bypass the exit node, and leave directly"

    def _trace_ipv6(self, to: IPv6Address) -> Trace:
        trace = _empty_trace(str(to), self._name_at(to))
        view = next((view for view in self._views.values() if to in overlay_prefix(view.id)), None)
        try:
            trace["steps"] = self._steps_within_mesh(view, to) if view is not None else self._steps_by_route(to)
            self._raise_if_first_hop_fails(trace["steps"], to)
        except _Unreachable as error:
            return {**trace, "reached": False, "problem": str(error)}
        return trace

    def _longest_route(self, to: IPv6Address) -> tuple[MeshView, Route] | None:
        routes = ((view, route) for view in self._views.values() for route in view.chosen_routes if to in route.prefix)
        if self._is_offered(to):
            routes = ((view, route) for view, route in routes if not is_part_of_default(route.prefix))
        return max(routes, key=lambda pair: (pair[1].prefix.prefixlen, pair[0].id), default=None)

    def _exit_denial(self, to: Address) -> Problem | None:
        """Why the access rules leave this node without an exit node for this address, if they do."""
        denials = present_denials(self._views.values(), self._own, self._routes.policy, needs_dns=False)
        return next(iter(denials.values())) if denials and self._is_for_exit(to) else None

    def _own_and_device_ipv4(self, view: MeshView) -> dict[IPv6Address, IPv4Address]:
        """The IPv4 addresses of this node and of the devices, by their IPv6 addresses."""
        found = dict(view.facts.at(self._wall).device_ipv4)
        if view.routes is not None and view.routes.address is not None and self._own in view.table:
            found[view.table[self._own].address] = view.routes.address.ip
        return found

    def _ipv4_of_same_host(self, to: IPv6Address) -> list[tuple[MeshView, IPv4Address]]:
        """The mesh and IPv4 address of the member or device with this IPv6 address, if this node has one there."""
        for view in self._views.values():
            if to not in overlay_prefix(view.id):
                continue
            if view.routes is None or view.routes.address is None:
                continue
            key = view.table.owner_of_address(to)
            prefix = view.routes.ipv4_addresses.get(key) if key is not None else None
            found = prefix.network_address.ipv4_mapped if prefix else self._own_and_device_ipv4(view).get(to)
            return [(view, found)] if found is not None else []
        return []

    def _trace_ipv4(self, to: IPv4Address) -> Trace:
        """The steps to a member or a device, to a host in a shared subnet, or through an exit node."""
        for view in self._views.values():
            for ipv6, ipv4 in self._own_and_device_ipv4(view).items():
                if ipv4 == to:
                    return self._trace_ipv6(ipv6)

        best = self._best_ipv4_route(to)
        if steps := self._steps_to_own_share(to, [best.network] if best else []):
            return {**_empty_trace(str(to)), "steps": steps}
        if best is None:
            return {**_empty_trace(str(to)), "reached": False, "problem": why_unrouted(self._routes, to)}
        return self._trace_ipv4_route(best, to)

    def _best_ipv4_route(self, to: IPv4Address) -> _Ipv4Route | None:
        def rank(route: _Ipv4Route) -> tuple[int, bool, str, NodeKey]:
            return -route.network.prefixlen, route.view.ipv4_clash is not None, route.view.id, route.via

        return min(self._ipv4_routes(to), key=rank, default=None)

    def _ipv4_routes(self, to: IPv4Address) -> Iterator[_Ipv4Route]:
        """The installed routes that match an address. The default route matches only addresses on the internet.
        IPv4 prefixes are stored within ::ffff:0:0/96, and `unmapped` converts them back."""
        may_use_exit = is_on_internet(to) and not self._is_offered(to)
        for view in self._views.values():
            if view.routes is None:
                continue
            for route in view.routes.all_ipv4():
                network = unmapped(route.prefix)
                matches = to in network and (network.prefixlen > 0 or may_use_exit)
                if isinstance(network, IPv4Network) and matches and route.via in view.table:
                    yield _Ipv4Route(view, network, route.via)

    def _trace_ipv4_route(self, route: _Ipv4Route, to: IPv4Address) -> Trace:
        """The steps to the next hop of a route, and one more if that is a subnet router or an exit node."""
        view, network, via = route
        found = self._trace_ipv6(view.table[via].address)
        is_default_route = network.prefixlen == 0
        router = next((each for each in subnet_routers_for([view], to) if each.node == via), None)
        if router is not None and router.prefix_with(to) == network:
            role = router.describe_share(to)
        elif is_default_route:
            role = "is this node's exit node"
        else:
            return found  # The address is the member's own.

        if found["reached"]:
            name = view.display_name(via)
            found["steps"].append(_step(_OUTSIDE_MESH, name, str(to), f"{name} {role}"))
        return found

    def _trace_service(self, report: ServiceReport) -> Trace:
        """The steps to the provider in use, and a note on each other provider."""
        service = report.service
        used = report.used
        trace = _empty_trace(str(service.address), report.title)
        trace["notes"] += map(report.describe_unavailable, report.unavailable)
        if used is None:
            return {**trace, "reached": False, "problem": why_unserved(report)}
        trace["notes"] += (f"{report.name_of(node)} is healthy, too" for node in report.healthy if node != used)
        to_provider = self._trace_ipv6(report.view.table[used].address)
        if not to_provider["reached"]:
            return {**trace, "reached": False, "problem": to_provider["problem"]}
        at = "here" if used == self._own else report.view.display_name(used)
        rule = f"{report.name_of(used)} serves {service.name} at {', '.join(service.port_texts)}"
        return {**trace, "steps": [*to_provider["steps"], _step(_OUTSIDE_MESH, at, str(service.address), rule)]}

    def _with_nat_notes(self, trace: Trace, to: IPv4Address) -> Trace:
        """Subnets that overlap are reached through mapped subnets (1:1 NAT). Add the address that `to` has in each."""
        others = (each for each in subnet_routers_for(self._views.values(), to) if each.node != self._own)
        is_in_mesh = any(to in view.facts.network for view in self._views.values())
        notes = [] if is_in_mesh else mapped_subnet_notes(others, to, self._routes.policy)[:MAX_NOTES]
        return {**trace, "destination": str(to), "addresses": [str(to)], "notes": notes}

    def _with_notes(self, trace: Trace, to: Address) -> Trace:
        notes = last_resort_notes(subnet_routers_for(self._views.values(), to))[:MAX_NOTES]
        notes += self._excepted_user_notes(to)
        notes += self._far_mesh_notes(trace["steps"])
        return {**trace, "notes": [*notes, *trace["notes"], *self._relay_notes(trace["steps"])]}

    def _far_mesh_notes(self, steps: list[Step]) -> Iterator[str]:
        """Only a mesh's members have its rules."""
        meshes = [step["mesh"] for step in steps if step["mesh"] != _OUTSIDE_MESH]
        if meshes and all(view.name != meshes[-1] for view in self._views.values()):
            yield f"the access rules of {meshes[-1]} may block this path; only members of that mesh can see them"

    def _relay_notes(self, steps: list[Step]) -> Iterator[str]:
        """The bans and the pause of this client, if the first step leads to its relay."""
        for view in self._views.values():
            note = describe_relay_choice(view, self._now)
            if not note or not steps or self._own not in view.table:
                continue
            relays = view.relays.of(view.table[self._own])
            if relays is None:
                continue
            first = steps[0]
            if first["mesh"] == view.name and first["to"] == view.display_name(relays.relay):
                yield note

    def _steps_to_own_share(self, to: Address, routed: Iterable[Network]) -> list[Step]:
        """One step if this node shares a subnet with this address, and no network in `routed` is more specific."""
        longest = max((each.prefixlen for each in routed), default=0)
        for each in subnet_routers_for(self._views.values(), to):
            if each.node == self._own and each.prefix_with(to).prefixlen >= longest:
                return [_step(_OUTSIDE_MESH, "here", str(to), f"this node {each.describe_share(to)}")]
        return []

    def _raise_if_first_hop_fails(self, steps: list[Step], to: IPv6Address) -> None:
        """Raise `_Unreachable` if the first tunnel on the path does not respond."""
        if not steps:
            return
        for view in self._views.values():
            if view.name != steps[0]["mesh"]:
                continue
            owner = self._tunnel_owner(view, to)
            if owner is None:
                continue
            paths = PathReport(view, self._own, self._now, self._wall)
            if paths.path(owner).kind == "none":
                raise _Unreachable(paths.reason(owner))

    def _resolve_destination(self, text: str) -> Address:
        with suppress(ValueError):
            return ip_address(text)
        return find_host(self._views, text, self._wall).address

    def _name_at(self, to: IPv6Address) -> str:
        for view in self._views.values():
            if (key := view.table.owner_of_address(to)) is not None:
                return f"{view.display_name(key)} in {view.name}"
        for view in self._views.values():
            if (entry := view.facts.at(self._wall).devices.get(to)) is not None:
                peer, device = entry
                return f"{device.name} of {view.display_name(peer)} in {view.name}"
        return ""

    def _steps_within_mesh(self, view: MeshView, to: IPv6Address) -> list[Step]:
        key = view.table.owner_of_address(to)
        if key is None:
            return self._steps_to_device(view, to)
        if key == self._own:
            return []
        if key in view.pruned:
            raise _Unreachable(pruned_reason(view, key))
        return self._steps_to_member(view, to, key, f"{view.display_name(key)} has the address {to}")

    def _steps_to_device(self, view: MeshView, to: IPv6Address) -> list[Step]:
        if (entry := view.facts.at(self._wall).devices.get(to)) is not None:
            primary_peer, device = entry
            if view.facts.settings.restriction_of_device(device).has_ended(self._wall):
                raise _Unreachable(f"the access of the device {device.name} has expired")
            if device.details is not None and device.details.disabled:
                raise _Unreachable(f"the device {device.name} is disabled on {view.display_name(primary_peer)}")

        prefix = host_prefix(to)
        peers = view.plan.peers.values() if view.plan is not None else ()
        for peer in peers:
            ipv6_allowed_ips = [each for each in peer.allowed_ips if not each.subnet_of(ALL_IPV4)]
            # The tunnel of one of this node's devices allows only the device's address.
            if ipv6_allowed_ips == [prefix]:
                return [_step(view.name, "here", str(to), "the device with this address connects to this node")]

        via = next((route.via for route in view.chosen_routes if route.prefix == prefix), None)
        if via is None:
            raise _Unreachable(f"nobody in {view.name} has the address {to}")
        name = view.display_name(via)
        if via in view.pruned:
            raise _Unreachable(f"the device with this address connects to {name}, which does not answer")
        steps = self._steps_to_member(view, to, via, f"the device with the address {to} connects to {name}")
        return [*steps, _step(view.name, name, str(to), f"its tunnel leads to {name}")]

    def _steps_to_member(self, view: MeshView, to: IPv6Address, key: NodeKey, last_reason: str) -> list[Step]:
        """The steps to a member: one if there is a tunnel to it, more if other peers relay."""
        if key not in view.table:
            # The snapshot of the routes lags slightly behind that of the members.
            raise _Unreachable(f"the route leads to {view.display_name(key)}, which is no longer a member")
        if reason := why_no_tunnel(view, self._own, key):
            raise _Unreachable(reason)

        owner = self._tunnel_owner(view, to)
        own_member = view.table.get(self._own)
        is_client = own_member is not None and own_member.role is Role.CLIENT
        first_hop = MemberPaths(view, self._own).chosen(owner).next_hop if owner is not None else None
        if first_hop is None and view.plan is not None and is_client:
            raise _Unreachable(no_relay_reason(view))
        name = view.display_name(key)
        if first_hop is None or first_hop == key:
            return [_step(view.name, "here", name, last_reason)]

        hop_name = view.display_name(first_hop)
        rule = f"there is no direct tunnel to {name}, so {hop_name} relays{_latency_clause(view, first_hop)}"
        steps = [_step(view.name, "here", hop_name, rule)]
        relays = view.relays.of(view.table[key]) if view.table[key].role is Role.CLIENT else None
        if relays is None:
            return [*steps, _step(view.name, hop_name, name, last_reason)]

        # Any peer with a tunnel to the client delivers encrypted packets itself.
        is_encrypted_end_to_end = owner == key
        hop_delivers = first_hop in relays.all() if is_encrypted_end_to_end else relays.carries_packets_of(first_hop)
        if not hop_delivers:
            relay_name = view.display_name(relays.relay)
            steps.append(_step(view.name, hop_name, relay_name, f"{name} is a client, and {relay_name} is its relay"))
            hop_name = relay_name
        return [*steps, _step(view.name, hop_name, name, last_reason)]

    def _tunnel_owner(self, view: MeshView, to: IPv6Address) -> NodeKey | None:
        """The member whose AllowedIPs have the longest match for an address. None while there is no interface."""
        if view.plan is None:
            return None
        matches = []
        for public_key, peer in view.plan.peers.items():
            for prefix in peer.allowed_ips:
                if to in prefix:
                    matches.append((prefix.prefixlen, public_key))
        _, wireguard_key = max(matches, default=(0, None))
        return next((key for key, member in view.table.items() if member.certified.wireguard == wireguard_key), None)

    def _steps_by_route(self, to: IPv6Address) -> list[Step]:
        """The steps to an address in another mesh, or in a prefix that a member advertises."""
        longest = self._longest_route(to)
        routed = [longest[1].prefix] if longest else []
        if steps := self._steps_to_own_share(to, routed):
            return steps
        if longest is None:
            raise _Unreachable(why_unrouted(self._routes, to))

        view, route = longest
        candidate, candidates = self._candidate_of(view, route, to)
        if candidate is None:
            reason = f"{route.prefix} is reached through {view.display_name(route.via)}"
            return self._steps_to_member(view, to, route.via, reason)
        crosses_bridge = not candidate.route.hops[-1].is_origin
        if crosses_bridge and (refusal := own_refusal(view, self._own, host_prefix(to), self._wall)):
            raise _Unreachable(refusal)
        _, reason = self._routes.state_and_rule(route.prefix, candidate, candidates, is_used=True)
        reason = f"{route.prefix} is the most specific route to {to}: {reason}"
        return self._steps_to_member(view, to, route.via, reason) + self._steps_across_bridges(view, to, candidate)

    def _steps_across_bridges(self, view: MeshView, to: IPv6Address, candidate: CandidateRoute) -> list[Step]:
        """The steps from a route's next hop to the destination. The route lists its hops from its origin onward."""
        steps = []
        *before, last = candidate.route.hops
        at = self._routes.bridge_name(view, last)
        mesh_name = self._routes.mesh_name(last)
        for hop in reversed(before):
            next_bridge = self._routes.bridge_name(view, hop)
            steps.append(_step(mesh_name, at, next_bridge, f"{at} has signed and advertised this route"))
            at = next_bridge
            mesh_name = self._routes.mesh_name(hop)
        if candidate.leads_into_mesh:
            steps.append(_step(mesh_name, at, str(to), f"{at} is in the same mesh as this address"))
        else:
            steps.append(_step(_OUTSIDE_MESH, at, str(to), f"the destination is behind {at}"))
        return steps

    def _candidate_of(
        self, view: MeshView, route: Route, to: IPv6Address
    ) -> tuple[CandidateRoute | None, list[CandidateRoute]]:
        """The advertisement from which an installed route was chosen, and all advertisements of the same prefix."""
        longest_first = sorted(self._routes.decided.candidates, key=lambda prefix: -prefix.prefixlen)
        for prefix in longest_first:
            if prefix == DEFAULT_ROUTE or route.prefix.subnet_of(prefix):
                candidates = self._routes.ranked(prefix)
                # The candidates are ranked, so this finds the shortest.
                for candidate in candidates:
                    if candidate.mesh == view.id and candidate.via == route.via and _covers(candidate, to):
                        return candidate, candidates
        return None, []


def _covers(candidate: CandidateRoute, to: IPv6Address) -> bool:
    """Whether a route carries packets for `to`. For load balancing, a remote mesh's prefix is split into parts, and
    `mask` has a bit for each part that the route carries. A next hop that has originated the prefix carries all."""
    is_load_balanced = candidate.leads_into_mesh and not candidate.is_originator
    return not is_load_balanced or bool(candidate.mask & (1 << part_of(to)))


class _Unreachable(Exception):
    """Raised with the reason why a packet does not arrive, in words."""


def _step(mesh: str, at: str, to: str, reason: str) -> Step:
    return {"mesh": mesh, "from": at, "to": to, "rule": reason}


def _empty_trace(to: str, name: str = "") -> Trace:
    return Trace(
        destination=to, name=name, reached=True, steps=[], problem="", tried=[], endpoints=[], addresses=[to], notes=[],
        excluded_lans=[],
    )  # fmt: skip


def _latency_clause(view: MeshView, relay: NodeKey) -> str:
    """Only a path in use is measured continually. The RTT by which a client chooses its relay may be a day old."""
    quality = view.path_quality.get(relay)
    if quality is not None and not quality.is_silent:
        return f"; its latency is {1000 * quality.round_trip:.0f} ms"
    if rtt := view.peer_rtts.get(relay):
        return f"; its latency was {1000 * rtt:.0f} ms at the last daily measurement"
    return ""
