"""Finds what keeps a connection from working although the access rules allow it, for `why SOURCE DESTINATION`.

It looks at both ends' states, at a device's routes, and at this node's own path. It sends nothing, and knows no path
between two other members. An entity's `via` are the members that deliver its packets: for a member, its own key.
"""

from collections.abc import Callable, Iterator
from functools import cached_property
from typing import NamedTuple

from actors.control.reports.members.device_files import DeviceFiles
from actors.control.reports.members.rows import device_presence
from actors.control.reports.paths.path_reports import PathReport
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.shared.without_tunnels import why_no_connection
from smeg.acl.entities import Entity, Kind
from smeg.acl.verdicts import Side
from smeg.commands.routes import Trace
from smeg.commands.rules import Findings
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.devices.device_list import Device
from smeg.util.notation import first_few


class OwnView(NamedTuple):
    """This node's clock and routes, which no other member knows."""

    now: float = 0.0
    """Monotonic seconds."""
    trace: Callable[[str], Trace] | None = None
    """Traces a packet from this node to an address."""


class _Obstacle(NamedTuple):
    cause: str
    remedy: str = ""


class Obstacles:
    def __init__(self, view: MeshView, wall: int, own_view: OwnView) -> None:
        self._view = view
        self._wall = wall
        self._now, self._trace = own_view

    def between(self, source: Side, destination: Side) -> Findings:
        view = self._view
        sender, receiver = source.entity, destination.entity
        findings: Findings = {"via": [view.node_reference(key) for key in self._online_carriers(receiver)]}

        # A path or a route would only repeat the fault of an end, in other words.
        faults = [*self._member_faults(sender, receiver)]
        paths = {} if faults else self._own_paths(sender, receiver)
        if paths and view.own is not None:
            report = PathReport(view, view.own, self._now, self._wall)
            best = min(paths, key=lambda key: paths[key] == "none")
            findings["own_path"] = {**report.fields(best), "to": view.node_reference(best)}
            if paths[best] == "none":
                cause = f"this host has no path to {view.display_name(best)}: {report.reason(best)}"
                faults.append(_Obstacle(cause, f"`smeg-cli why {view.display_name(best)}` shows the attempts"))
        if not faults:
            faults += self._own_route_faults(sender, destination)
        faults += self._device_faults(sender, destination)
        if receiver != sender:
            faults += self._device_faults(receiver, Side(sender, source.index))  # A subnet's address may be mapped.

        if faults:
            findings["blocked"] = "; ".join(dict.fromkeys(each.cause for each in faults))
        if remedies := [each.remedy for each in faults if each.remedy]:
            findings["remedy"] = "; ".join(remedies)
        if sender.kind is Kind.MEMBER and sender.via:
            findings["source_node"] = node_id(min(sender.via))
        return findings

    def _online_carriers(self, end: Entity) -> list[NodeKey]:
        if end.kind is Kind.INTERNET:  # Each member chooses its own exit node, or none.
            return []
        return sorted(key for key in end.via if key not in self._view.pruned)

    def _member_faults(self, source: Entity, destination: Entity) -> Iterator[_Obstacle]:
        if reason := why_no_connection(self._view, source, destination):
            yield _Obstacle(reason)
        if destination.kind is Kind.INTERNET and not destination.via:
            yield _Obstacle("no member is an exit node", "run `smeg-cli exit offer` on one")
        for end in (source, destination):
            if end.via and end.kind is not Kind.INTERNET and end.via <= self._view.pruned:
                # A node that is cut off itself sees everybody as offline.
                doubt = ", as far as this host can tell, which hears no member" if self._view.is_isolated else ""
                yield _Obstacle(self._describe_offline(end) + doubt)

    def _describe_offline(self, end: Entity) -> str:
        names = first_few(map(self._view.display_name, end.via))
        if end.kind is Kind.MEMBER:
            return f"{names} is offline"
        role = "peer" if end.kind is Kind.DEVICE else "provider" if end.is_service else "subnet router"
        if len(end.via) > 1:
            return f"every {role} of {end.name} is offline ({names})"
        return f"{names}, the {role} of {end.name}, is offline"

    def _own_paths(self, source: Entity, destination: Entity) -> dict[NodeKey, str]:
        """The kind of path to each member at the far end, if this node alone is at the other end."""
        own = self._view.own
        if own is None or not source.via.isdisjoint(destination.via) or destination.kind is Kind.INTERNET:
            return {}
        report = PathReport(self._view, own)
        for near, far in ((source, destination), (destination, source)):
            if near.via == {own}:
                return {key: report.path(key).kind for key in self._online_carriers(far)}
        return {}

    def _own_route_faults(self, source: Entity, destination: Side) -> Iterator[_Obstacle]:
        """This node may have no route to an address in a shared subnet, or no healthy provider of a service."""
        is_this_node = source.kind is Kind.MEMBER and source.via == {self._view.own}
        end = destination.entity
        if self._trace is None or not is_this_node or not end.via or end.kind is Kind.INTERNET:
            return
        address = end.real_prefix if end.is_service else destination.address
        if address is None or address.num_addresses > 1:
            return
        trace = self._trace(str(address.network_address))
        if not trace["reached"]:
            yield _Obstacle(trace["problem"], trace.get("hint", ""))

    def _device_faults(self, end: Entity, other: Side) -> Iterator[_Obstacle]:
        if end.kind is not Kind.DEVICE or end.id not in self._devices:
            return
        peer, device = self._devices[end.id]
        if other.entity != end:
            yield from self._missing_route(end, device, other)
        presence = device_presence(self._view, peer, device)
        if presence == "disabled":
            yield _Obstacle(f"{end.name} is disabled", f"run `smeg-cli device enable {end.name}`")
        elif presence == "offline" and peer not in self._view.pruned:
            yield _Obstacle(f"{end.name} is not connected to its peer {self._view.display_name(peer)}")

    def _missing_route(self, end: Entity, device: Device, other: Side) -> Iterator[_Obstacle]:
        renew = f"smeg-cli device renew {end.name}"
        if other.entity.kind is Kind.INTERNET:
            if device.details is not None and not device.details.exit:
                cause = f"the file of {end.name} has no route to the internet"
                yield _Obstacle(cause, f"`{renew} --exit` makes a file that has one")
            return

        routes = DeviceFiles(self._view, min(end.via), zone="").routes_of(device)
        wanted = other.entity.networks if other.address is None else (other.address,)
        if routes is None or not wanted:
            return
        if any(route.version == each.version and route.overlaps(each) for route in routes for each in wanted):
            return
        remedy = f"`{renew} --networks {other.entity.real_prefix}` makes a file that has one"
        if mapped := [each for each in other.entity.mapped_prefixes if each in routes]:
            remedy = f"use the mapped subnet {mapped[0]}, or {remedy}"
        yield _Obstacle(f"the file of {end.name} has no route to {wanted[0]}", remedy)

    @cached_property
    def _devices(self) -> dict[str, tuple[NodeKey, Device]]:
        """Each device and the peer that serves it, by the id of its entity."""
        devices = self._view.facts.at(self._wall).devices.values()
        return {wireguard_text(device.wireguard): (peer, device) for peer, device in devices}
