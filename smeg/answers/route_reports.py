"""The answers of `routes` and `why`: the known paths, the ones that are in use, and the rules by which they were
chosen.

These are pure functions of the newest snapshots and of a `forecast`. The forecast gives the reasons. If it differs from
the configuration of the interface, the interface counts.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Any

from smeg.answers.forecast import Forecast
from smeg.answers.mesh_view import SHORT, MeshView, find_memberships
from smeg.answers.path_reports import PathReport, no_relay_reason, pruned_reason
from smeg.dns_labels import spelt
from smeg.documents.addresses import host_prefix, node_id, overlay_prefix
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import Route
from smeg.membership.device_names import find_device
from smeg.model.advertised_routes import Advertisement, Hop
from smeg.model.ipv4 import EVERYTHING, plain
from smeg.model.load_sharing import DEFAULT, part_of
from smeg.public_addresses import is_public
from smeg.routing.advertisement_labels import advertised
from smeg.routing.path_vector import CandidateRoute

Views = Mapping[str, MeshView]


@dataclass(frozen=True, slots=True)
class RouteReports:
    own: NodeKey
    views: Views
    """By mesh id."""
    forecast: Forecast
    wall: int
    """seconds since 1970."""
    _routes_by_prefix: dict[str, dict[IPv6Network, list[Route]]] = field(default_factory=dict)
    """The routes that lead to each offered prefix, by mesh id and prefix."""

    # All routes.

    def routes(self, only: MeshView | None) -> dict[str, Any]:
        """A row for each path that members offer, and the prefixes that this node offers itself."""
        views = [only] if only is not None else list(self.views.values())
        rows = [self._own_mesh_row(view) for view in views]
        for prefix in self.forecast.table.path_vector.prefixes():
            paths = self._ranked(prefix)
            rows += [self._path_row(prefix, path, paths) for path in paths if only is None or path.mesh == only.id]
        advertisements = [
            row for view in views if view.advertisements is not None for row in self._advertisement_rows(view)
        ]
        return {"routes": rows, "offers": advertisements}

    def _own_mesh_row(self, view: MeshView) -> dict[str, Any]:
        return {
            "mesh": view.name,
            "prefix": str(overlay_prefix(view.id)),
            "via": None,
            "node": None,
            "path": [view.name],
            "bridges": [],
            "state": "chosen",
            "parts": [str(overlay_prefix(view.id))],
            "rule": "this node is in the mesh",
        }

    def _path_row(self, prefix: IPv6Network, path: CandidateRoute, paths: list[CandidateRoute]) -> dict[str, Any]:
        view = self.views[path.mesh]
        parts = [route.prefix for route in self._chosen(view, prefix) if route.via == path.via]
        state, rule = self._state_and_rule(path, paths, bool(parts))
        return {
            "mesh": view.name,
            "prefix": str(prefix),
            "via": view.display_name(path.via),
            "node": node_id(path.via),
            "path": [view.name, *(self._mesh_name(hop) for hop in reversed(path.route.hops) if hop.mesh)],
            "bridges": [self._bridge_name(view, hop) for hop in reversed(path.route.hops)],
            "state": state,
            "parts": [str(part) for part in parts],
            "rule": rule,
        }

    def _state_and_rule(self, path: CandidateRoute, paths: list[CandidateRoute], chosen: bool) -> tuple[str, str]:
        shortest = min(len(other.route.hops) for other in paths)
        length = len(path.route.hops)
        equal = [other for other in paths if len(other.route.hops) == shortest]
        if length > shortest:
            return "longer", f"crosses {_meshes(length)}; the shortest path crosses {_meshes(shortest)}"
        if len(equal) == 1:
            several = f"the shortest of {len(paths)} paths, across {_meshes(shortest)}"
            reason = several if len(paths) > 1 else "the only path"
            return ("chosen" if chosen else "waiting"), reason
        method = (
            "rendezvous hashing spreads the nodes over them"
            if path.is_exit
            else "hashing spreads the addresses over them"
        )
        return ("chosen" if chosen else "standby"), f"one of {len(equal)} equally short paths; {method}"

    def _advertisement_rows(self, view: MeshView) -> Iterable[dict[str, Any]]:
        assert view.advertisements is not None
        for prefix, advertisement in sorted(view.advertisements.advertisements.items()):
            path = [self._mesh_name(hop) for hop in reversed(advertisement.routes[0].hops) if hop.mesh]
            behind = f"behind {_origin(advertisement)}" if not advertisement.overlay else ""
            yield {"mesh": view.name, "prefix": str(prefix), "path": path, "behind": behind}

    def _ranked(self, prefix: IPv6Network) -> list[CandidateRoute]:
        """All paths to a prefix, the shorter ones first, then by mesh and member."""
        found = self.forecast.table.path_vector.candidates(prefix)
        return sorted(found, key=lambda path: (len(path.route.hops), path.mesh, path.via))

    def _chosen(self, view: MeshView, prefix: IPv6Network) -> list[Route]:
        """The routes of a mesh that lead to a prefix, or to parts of it."""
        if view.id not in self._routes_by_prefix:
            self._routes_by_prefix[view.id] = self._by_prefix(view.chosen_routes)
        return self._routes_by_prefix[view.id].get(prefix, [])

    def _by_prefix(self, routes: Iterable[Route]) -> dict[IPv6Network, list[Route]]:
        """The routes, each under the longest offered prefix that contains it."""
        advertised = set(self.forecast.table.path_vector.prefixes())
        lengths = sorted({prefix.prefixlen for prefix in advertised}, reverse=True)
        found: dict[IPv6Network, list[Route]] = {}
        for route in routes:
            at = route.prefix
            wider = (at.supernet(new_prefix=length) for length in lengths if length <= at.prefixlen)
            found.setdefault(next((prefix for prefix in wider if prefix in advertised), at), []).append(route)
        return found

    # One destination.

    def why(self, text: str) -> dict[str, Any]:
        """Each step of a packet from this node to a destination. Raises `LocalError` if the text is no destination."""
        if (address := _ipv4_address(text)) is not None:
            return self._why_ipv4(address)
        to, named = self._destination(text)
        answer: dict[str, Any] = {"destination": str(to), "name": named, "reached": True, "steps": [], "problem": ""}
        view = next((view for view in self.views.values() if to in overlay_prefix(view.id)), None)
        try:
            if view is not None:
                answer["steps"] = self._steps_within(view, to)
            else:
                answer["steps"] = self._steps_beyond(to)
            self._check_first_hop(answer["steps"], to)
        except _Unreached as error:
            answer["reached"], answer["problem"] = False, str(error)
        return answer

    def _why_ipv4(self, to: IPv4Address) -> dict[str, Any]:
        """The steps to a member's IPv4 address, or to a machine in a shared network."""
        answer: dict[str, Any] = {"destination": str(to), "name": "", "reached": False, "steps": [], "problem": ""}
        routes = [
            (network.prefixlen, view.id, network, route.via)
            for view in self.views.values()
            for route in (view.routes.ipv4 if view.routes is not None else ())
            if isinstance(network := plain(route.prefix), IPv4Network) and network.prefixlen and to in network
        ]
        if not routes:
            return {**answer, "problem": f"no member shares a network with {to}; see `smeg-cli shares`"}
        _, mesh, network, via = max(routes)
        view = self.views[mesh]
        found = self.why(str(view.table[via].address))
        if found["reached"] and network.prefixlen < to.max_prefixlen:
            rule = f"{view.display_name(via)} shares {network}"
            found["steps"].append(_step("", view.display_name(via), str(to), rule))
        return {**found, "destination": str(to)}

    def _check_first_hop(self, steps: list[dict[str, str]], to: IPv6Address) -> None:
        """Raise `_Unreached` if the first tunnel on the path does not answer."""
        for view in self.views.values():
            owner = self._tunnel_owner(view, to) if steps and view.name == steps[0]["mesh"] else None
            if owner is None:
                continue
            paths = PathReport(view, self.own)
            path = paths.path(owner)
            if path.kind == "none":
                raise _Unreached(paths.reason(owner, path))

    def _destination(self, text: str) -> tuple[IPv6Address, str]:
        with suppress(ValueError):
            to = IPv6Address(text)
            return to, self._name_at(to)
        inside, text = self._split_zone(text)
        return replace(self, views=inside)._resolve_name(text)

    def _split_zone(self, text: str) -> tuple[Views, str]:
        """The meshes in which to look for a name, and the name without its zone. A name from DNS or /etc/hosts, such as
        web.home.smeg, names its mesh."""
        labels = text.rstrip(".").split(".")
        for end, mesh in enumerate(map(spelt, labels[1:-1]), 1):
            found = {view.id: view for view in self.views.values() if mesh in (view.name, view.id)}
            if found:
                return found, ".".join(labels[:end])
        return self.views, text

    def _resolve_name(self, text: str) -> tuple[IPv6Address, str]:
        static_client = self._resolve_static_client(text)
        if static_client is not None:
            return static_client
        # If the node is in several meshes, the paths are equally short, so take the first mesh by name.
        view, key = min(find_memberships(self.views, text), key=lambda membership: membership[0].name)
        return view.table[key].address, f"{view.display_name(key)} in {view.name}"

    def _resolve_static_client(self, text: str) -> tuple[IPv6Address, str] | None:
        """The address of a static client, in the first mesh that has one of this name. Raises
        `LocalError`."""
        for view in sorted(self.views.values(), key=lambda view: view.name):
            clients = view.static_clients(self.wall)
            address = find_device(clients, view.table, text)
            if address is not None:
                peer, client = clients[address]
                return address, f"{client.name} of {view.display_name(peer)} in {view.name}"
        return None

    def _name_at(self, to: IPv6Address) -> str:
        for view in self.views.values():
            key = view.table.once_at(to)
            if key is not None:
                return f"{view.display_name(key)} in {view.name}"
        return ""

    def _steps_within(self, view: MeshView, to: IPv6Address) -> list[dict[str, str]]:
        """The steps to an address inside one of this node's meshes."""
        key = view.table.once_at(to)
        if key is None:
            return self._steps_to_static_client(view, to)
        if key == self.own:
            return []
        if key in view.pruned:
            raise _Unreached(pruned_reason(view, key))
        return self._steps_to_member(view, to, key, f"{view.display_name(key)} has the address {to}")

    def _steps_to_static_client(self, view: MeshView, to: IPv6Address) -> list[dict[str, str]]:
        """The steps to a static client, through the peer that serves it."""
        prefix = host_prefix(to)
        peers = view.plan.peers.values() if view.plan is not None else ()
        if any([each for each in peer.allowed_ips if not each.subnet_of(EVERYTHING)] == [prefix] for peer in peers):
            return [_step(view.name, "here", str(to), "the device with this address connects to this node")]
        via = next((route.via for route in view.chosen_routes if route.prefix == prefix), None)
        if via is None:
            raise _Unreached(f"nobody in {view.name} has the address {to}")
        name = view.display_name(via)
        if via in view.pruned:
            raise _Unreached(f"the device with this address connects to {name}, which does not answer")
        steps = self._steps_to_member(view, to, via, f"the device with the address {to} connects to {name}")
        return [*steps, _step(view.name, name, str(to), f"its tunnel leads to {name}")]

    def _steps_to_member(self, view: MeshView, to: IPv6Address, key: NodeKey, rule: str) -> list[dict[str, str]]:
        """The steps to a member: one if there is a tunnel to it, more if other peers relay."""
        owner, own = self._tunnel_owner(view, to), view.table.get(self.own)
        first = PathReport(view, self.own).next_hop(owner) if owner is not None else None
        if first is None and view.plan is not None and own is not None and own.role is Role.CLIENT:
            raise _Unreached(no_relay_reason(view))
        if first is None or first == key:
            return [_step(view.name, "here", view.display_name(key), rule)]
        reason = f"there is no direct tunnel to {view.display_name(key)}, so {view.display_name(first)} relays"
        steps, at = [_step(view.name, "here", view.display_name(first), reason)], first
        member = view.table[key]
        found = view.relays.of(member) if member.role is Role.CLIENT else None
        if found is not None and not found.carries_packets_of(first):
            reason = f"{view.display_name(key)} is a client, and {view.display_name(found.relay)} is its relay"
            steps.append(_step(view.name, view.display_name(at), view.display_name(found.relay), reason))
            at = found.relay
        return [*steps, _step(view.name, view.display_name(at), view.display_name(key), rule)]

    def _tunnel_owner(self, view: MeshView, to: IPv6Address) -> NodeKey | None:
        """The member whose tunnel gets the packets for an address. None while there is no interface."""
        if view.plan is None:
            return None
        allowed = ((prefix.prefixlen, key) for key, peer in view.plan.peers.items() for prefix in peer.allowed_ips
                   if to in prefix)  # fmt: skip
        longest = max(allowed, default=None)
        if longest is None:
            return None
        return next((key for key, member in view.table.items() if member.certified.wireguard == longest[1]), None)

    def _steps_beyond(self, to: IPv6Address) -> list[dict[str, str]]:
        """The steps to an address in another mesh, or behind a member."""
        routes = [
            (route.prefix.prefixlen, view.id, route)
            for view in self.views.values()
            for route in view.chosen_routes
            if to in route.prefix
        ]
        if not routes:
            raise _Unreached(self._why_no_route(to))
        _, mesh, route = max(routes, key=lambda found: (found[0], found[1]))
        view = self.views[mesh]
        path, paths = self._path_of(view, route, to)
        if path is None:
            rule = f"{route.prefix} is reached through {view.display_name(route.via)}"
            return self._steps_to_member(view, to, route.via, rule)
        _, rule = self._state_and_rule(path, paths, chosen=True)
        rule = f"{route.prefix} is the most specific route to {to}: {rule}"
        steps = self._steps_to_member(view, to, route.via, rule)
        *before, last = path.route.hops
        at, mesh_name = self._bridge_name(view, last), self._mesh_name(last)
        for hop in reversed(before):
            following = self._bridge_name(view, hop)
            steps.append(_step(mesh_name, at, following, f"{at} advertises this path, signed"))
            at, mesh_name = following, self._mesh_name(hop)
        origin = path.route.hops[0]
        if origin.mesh:
            steps.append(_step(mesh_name, at, str(to), f"{at} is in the same mesh as this address"))
        else:
            steps.append(_step("", at, str(to), f"the destination is behind {at}"))
        return steps

    def _path_of(
        self, view: MeshView, route: Route, to: IPv6Address
    ) -> tuple[CandidateRoute | None, list[CandidateRoute]]:
        """The path that a route follows, and all paths to the same prefix."""
        for prefix in sorted(self.forecast.table.path_vector.prefixes(), key=lambda prefix: -prefix.prefixlen):
            if prefix == DEFAULT or route.prefix.subnet_of(prefix):
                paths = self._ranked(prefix)
                mine = [path for path in paths if path.mesh == view.id and path.via == route.via]
                for path in sorted(mine, key=lambda path: len(path.route.hops)):
                    if path.is_exit or not path.route.hops[0].mesh or path.mask >> part_of(to) & 1:
                        return path, paths
        return None, []

    def _why_no_route(self, to: IPv6Address) -> str:
        table = self.forecast.table.path_vector
        holding = [prefix for prefix in table.prefixes() if to in prefix]
        if holding:
            return f"{holding[-1]} is advertised, but there is no usable path to it now"
        if is_public(to) and self._knows_an_exit():
            return f"nobody advertises {to}, and this node does not use an exit; run `smeg-cli exit use` to use one"
        return f"no member of this node's meshes advertises a prefix that contains {to}"

    def _knows_an_exit(self) -> bool:
        annexes = (annex for view in self.views.values() for annex in view.member_annexes.values())
        return any(DEFAULT in advertised(annex) for annex in annexes)

    # Names.

    def _mesh_name(self, hop: Hop) -> str:
        view = self.views.get(hop.mesh)
        return view.name if view is not None else hop.mesh_name or hop.mesh[:SHORT]

    def _bridge_name(self, view: MeshView, hop: Hop) -> str:
        return view.display_name(hop.node) if hop.node in view.table else hop.name or view.display_name(hop.node)


def _ipv4_address(text: str) -> IPv4Address | None:
    try:
        return IPv4Address(text)
    except ValueError:
        return None


class _Unreached(Exception):
    """Raised with the reason why a packet does not arrive, in words."""


def _step(mesh: str, at: str, to: str, rule: str) -> dict[str, str]:
    return {"mesh": mesh, "from": at, "to": to, "rule": rule}


def _meshes(hops: int) -> str:
    return "one mesh" if hops == 1 else f"{hops} meshes"


def _origin(advertisement: Advertisement) -> str:
    return advertisement.routes[0].hops[0].name
