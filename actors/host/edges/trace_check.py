"""Verifies the route that `smeg-cli why` predicts against kernel route lookups. No packet is sent."""

from collections.abc import Collection
from contextlib import closing
from ipaddress import ip_address, ip_network

from actors.host.edges.facts import read_facts
from actors.host.forwarding import excluded_lans, forwarding_sysctl
from actors.host.layout import GLOBAL_FORWARDING
from actors.host.misrouting import explain_route, resolve_route
from smeg.commands.routes import Step, Trace
from smeg.edges.netlink.route_lookup import look_up
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.system.sysctls import read_kernel_file
from smeg.edges.wireguard.rtnetlink import RouteSocket
from smeg.errors import Problem
from smeg.model.host_setup.host_plan import HostFacts
from smeg.model.host_setup.kernel_routing import SINK_INTERFACE, Network, Packet, RouteLookup
from smeg.model.routes.route_policy import RoutePolicy
from smeg.problems.kind import without_surrogates
from smeg.util.replacing import replace


def verify_with_kernel(predicted: Trace, policy: RoutePolicy, offline: Collection[Network]) -> Trace:
    """Add the kernel's result. If packets do not enter a mesh as predicted, show the real first hop and the cause.
    `offline` are the subnets without a router. Raises `OSError` and `LocalError`."""
    # The first address is the destination itself. Any other is its IPv4 address, whose problems are only notes.
    (packet, lookup), *other_lookups = (resolve_route(ip_address(each), look_up) for each in predicted["addresses"])
    interface = without_surrogates(lookup.interface)
    trace: Trace = {**predicted, "interface": interface, "notes": list(predicted["notes"])}
    is_for_mesh = bool(predicted["steps"] and predicted["steps"][0]["mesh"])
    misses_mesh = is_for_mesh and not _enters_mesh(lookup)
    is_refused = bool(predicted["steps"]) and not lookup.interface
    if misses_mesh or is_refused:
        return _misrouted_trace(trace, packet, lookup)
    ends_at_kill_switch = lookup.interface == SINK_INTERFACE  # A dummy interface.
    leaves_directly = lookup.kind == "unicast" and not _enters_mesh(lookup) and not ends_at_kill_switch
    if is_for_mesh:
        trace["notes"] += (str(_explain(sample, route)) for sample, route in other_lookups if not _enters_mesh(route))
        trace["excluded_lans"] = list(map(str, excluded_lans(_facts_with_forwarding(), policy)))
    elif leaves_directly and not predicted["steps"] and any(packet.destination in each for each in offline):
        trace["steps"] = [_direct_step(predicted, lookup)]
        trace["problem"] = f"this host uses its own route; {predicted['problem']}"
    elif leaves_directly:
        trace["notes"].insert(0, _describe_hop(lookup))
    return trace


def _facts_with_forwarding() -> HostFacts:
    with closing(RouteSocket()) as ip:
        facts = read_facts(ip)
    names = [forwarding_sysctl(link.name, family) for link in facts.links for family in (4, 6)]
    sysctls = {name: read_kernel_file(f"/proc/sys/net/{name}") for name in (*names, GLOBAL_FORWARDING[6])}
    return replace(facts, sysctls=sysctls)


def _misrouted_trace(predicted: Trace, packet: Packet, lookup: RouteLookup) -> Trace:
    problem = _explain(packet, lookup)
    steps = [_direct_step(predicted, lookup)] if lookup.interface else []
    return {**predicted, "reached": False, "steps": steps, "problem": problem.message, "hint": problem.hint}


def _direct_step(predicted: Trace, lookup: RouteLookup) -> Step:
    return {"mesh": "", "from": "here", "to": predicted["destination"], "rule": _describe_hop(lookup)}


def _enters_mesh(lookup: RouteLookup) -> bool:
    return lookup.interface.startswith(MESH_PREFIX)


def _describe_hop(lookup: RouteLookup) -> str:
    gateway = f", through the gateway {lookup.gateway}" if lookup.gateway else ""
    return without_surrogates(f"the kernel sends these packets to {lookup.interface}{gateway}")


def _explain(packet: Packet, lookup: RouteLookup) -> Problem:
    with closing(RouteSocket()) as ip:
        return explain_route(packet, lookup, read_facts(ip, [ip_network(packet.destination)]))
