"""Verifies the route that `smeg-cli why` predicts against kernel route lookups. No packet is sent."""

from __future__ import annotations

from contextlib import closing
from ipaddress import ip_address, ip_network

from smeg.commands.routes import Step, Trace
from smeg.edges.host_setup.facts import read_facts
from smeg.edges.netlink.route_lookup import look_up
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import LocalError, Problem
from smeg.host.misrouting import explain_route, resolve_route
from smeg.model.host_setup.kernel_routing import SINK_INTERFACE, Packet, RouteLookup
from smeg.problems.kind import without_surrogates


def checked_by_kernel(predicted: Trace) -> Trace:
    """Add the kernel's result. If packets do not enter a mesh as predicted, show the real first hop and the cause."""
    try:
        return _checked(predicted)
    except (OSError, LocalError) as error:
        return {
            **predicted,
            "notes": [*predicted["notes"], f"this is the expected route; the kernel could not confirm it: {error}"],
        }


def _checked(predicted: Trace) -> Trace:
    (packet, routed), *others = (resolve_route(ip_address(each), look_up) for each in predicted["addresses"])
    checked: Trace = {**predicted, "interface": without_surrogates(routed.interface), "notes": list(predicted["notes"])}
    is_for_mesh = bool(predicted["steps"] and predicted["steps"][0]["mesh"])
    if (is_for_mesh and not _enters_mesh(routed)) or (predicted["steps"] and not routed.interface):
        return _failure(checked, packet, routed)
    if is_for_mesh:
        checked["notes"] += (str(_explain(*each)) for each in others if not _enters_mesh(each[1]))
    elif routed.kind == "unicast" and not _enters_mesh(routed) and routed.interface != SINK_INTERFACE:
        checked["notes"].insert(0, _describe_hop(routed))
    return checked


def _failure(predicted: Trace, packet: Packet, routed: RouteLookup) -> Trace:
    problem = _explain(packet, routed)
    first_hop: Step = {"mesh": "", "from": "here", "to": predicted["destination"], "rule": _describe_hop(routed)}
    steps = [first_hop] if routed.interface else []
    return {**predicted, "reached": False, "steps": steps, "problem": problem.message, "hint": problem.hint}


def _enters_mesh(routed: RouteLookup) -> bool:
    return routed.interface.startswith(MESH_PREFIX)


def _describe_hop(routed: RouteLookup) -> str:
    gateway = f", through the gateway {routed.gateway}" if routed.gateway else ""
    return without_surrogates(f"the kernel sends these packets to {routed.interface}{gateway}")


def _explain(packet: Packet, routed: RouteLookup) -> Problem:
    with closing(RouteSocket()) as ip:
        return explain_route(packet, routed, read_facts(ip, [ip_network(packet.destination)]))
