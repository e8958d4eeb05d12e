"""Keeps packets for a shared subnet or a bridged mesh off the default route while it has no router (fail closed).

Each offered prefix has a *floating route* into its mesh, with a worse metric than the route through a router. It exists
all the time, because another actor removes the IPv6 routes, and packets would leak until this one had noticed. nftables
rejects the packets that take it. They follow the same rules as with a router, so the host's own routes, gateways, DNS
servers, tunnel endpoints and replies are exempt as always (`routing_rules.py`).

An `unreachable` route would not do. After that error, IPv6 chooses an address outside the mesh as the source, and looks
up the route again, which then skips the shared subnets. For IPv4 that happens with a route through an interface without
an address, so there the route is `unreachable` after all.
"""

from collections.abc import Iterator

from actors.host.layout import Layout
from smeg.model.host_setup.host_plan import HostRoute
from smeg.model.host_setup.kernel_routing import FLOATING_METRIC, MAIN_TABLE, UNMARKED_TABLE
from smeg.model.host_setup.nft_text import MESHES, Chains
from smeg.model.tunnels.interface import DIRECT_MARK
from smeg.util.prefixes import collapse_networks

_WITHOUT_ROUTER = f"daddr @offline daddr != @served meta mark != {DIRECT_MARK:#x}"
_REJECT = "reject with icmpx type host-unreachable"
_LEAK = (
    f'saddr @own daddr @shared oifname != {MESHES} oifname != "lo" meta mark != {DIRECT_MARK:#x} '
    'daddr != @local daddr != @own_routes daddr != @offered counter drop comment "would leave in clear"'
)
"""The second layer, for the moment in which another program has deleted the routing rules."""


def floating_routes(layout: Layout) -> Iterator[HostRoute]:
    """Only the widest prefixes get one, so that it never hides the router of a wider subnet."""
    subnets = layout.kept_subnets
    mesh_at = {subnet.network_address: mesh for subnet, mesh in subnets.items()}
    for widest in collapse_networks(subnets):
        mesh = mesh_at[widest.network_address]
        if widest.version == 4 and mesh.address is None:
            yield HostRoute(UNMARKED_TABLE, widest, "", FLOATING_METRIC, "unreachable")
        else:
            yield HostRoute(UNMARKED_TABLE, widest, mesh.interface, FLOATING_METRIC)

    bridged = {prefix: mesh.interface for mesh in layout.meshes for prefix in mesh.bridged}
    for prefix, interface in bridged.items():
        yield HostRoute(MAIN_TABLE, prefix, interface, FLOATING_METRIC)


def rejecting_chains(_layout: Layout) -> Chains:
    """Answer "unreachable". In the output hook, `oifname` is stale for a reply that a mark has rerouted directly."""
    rules = [f"{_WITHOUT_ROUTER} oifname {MESHES} {_REJECT}"]
    # After the other filters, but before the counters of `dropped_packets.py`, which would blame another firewall.
    yield "offline_own", "filter hook output priority filter - 9", [*rules, _LEAK]
    yield "offline_forwarded", "filter hook forward priority filter - 9", rules

    # A device's packet would leave by the interface at which it arrived. Before the forward hook, Linux would send an
    # ICMP redirect, which uses up the rate limit for errors to that device.
    hairpin = f"iifname {MESHES} fib daddr type unicast fib daddr . mark oifname {MESHES}"
    yield "offline_hairpin", "filter hook prerouting priority filter + 35", [f"{_WITHOUT_ROUTER} {hairpin} {_REJECT}"]
