"""Finds the networks behind this host whose machines cannot follow it into the mesh, such as a hotspot."""

from __future__ import annotations

from collections.abc import Iterator

from actors.host.forwarding import forwards
from actors.host.layout import Layout
from smeg.model.host_setup.host_plan import HostFacts, HostSettings
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.routes.route_policy import RoutePolicy


def excluded_lans(facts: HostFacts, policy: RoutePolicy) -> Iterator[Network]:
    """The LANs that this host routes, except those that it shares in both directions or advertises."""
    layout = Layout(HostSettings(policy), meshes=(), facts=facts, has_kill_switch=False)
    admitted = [*policy.both_ways, *layout.configured_subnets]
    for link in facts.links:
        if link.is_for_containers or not layout.is_gateway_for(link):
            continue
        for network in dict.fromkeys(each.network for each in link.addresses):
            is_routed = network.num_addresses > 1 and forwards(facts.sysctls, link.name, network.version)
            if is_routed and not any(map(network.overlaps, admitted)):
                yield network
