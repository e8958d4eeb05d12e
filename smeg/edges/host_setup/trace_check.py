"""Asks the kernel whether packets take the way that the answer of `why` describes. Nothing is sent."""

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
from smeg.model.host_setup.kernel_routing import DEAD_END, Packet, RouteLookup
from smeg.problems.kind import encodable


def checked_by_kernel(plan: Trace) -> Trace:
    """If the packets do not enter a mesh as planned, the answer has their real first step and the reason for it."""
    try:
        return _checked(plan)
    except (OSError, LocalError) as error:
        return {
            **plan,
            "notes": [*plan["notes"], f"this is the expected route; the kernel could not confirm it: {error}"],
        }


def _checked(plan: Trace) -> Trace:
    (packet, routed), *others = (resolve_route(ip_address(each), look_up) for each in plan["addresses"])
    answer: Trace = {**plan, "interface": encodable(routed.interface), "notes": list(plan["notes"])}
    is_for_mesh = bool(plan["steps"] and plan["steps"][0]["mesh"])
    if (is_for_mesh and not _enters_mesh(routed)) or (plan["steps"] and not routed.interface):
        return _failure(answer, packet, routed)
    if is_for_mesh:
        answer["notes"] += (str(_explained(*each)) for each in others if not _enters_mesh(each[1]))
    elif routed.kind == "unicast" and not _enters_mesh(routed) and routed.interface != DEAD_END:
        answer["notes"].insert(0, _by_interface(routed))
    return answer


def _failure(plan: Trace, packet: Packet, routed: RouteLookup) -> Trace:
    problem = _explained(packet, routed)
    real: Step = {"mesh": "", "from": "here", "to": plan["destination"], "rule": _by_interface(routed)}
    steps = [real] if routed.interface else []
    return {**plan, "reached": False, "steps": steps, "problem": problem.message, "hint": problem.hint}


def _enters_mesh(routed: RouteLookup) -> bool:
    return routed.interface.startswith(MESH_PREFIX)


def _by_interface(routed: RouteLookup) -> str:
    gateway = f", through the gateway {routed.gateway}" if routed.gateway else ""
    return encodable(f"the kernel sends these packets to {routed.interface}{gateway}")


def _explained(packet: Packet, routed: RouteLookup) -> Problem:
    with closing(RouteSocket()) as ip:
        return explain_route(packet, routed, read_facts(ip, [ip_network(packet.destination)]))
