"""Decides which offers the host is set up for, so that they may be advertised. `DEFAULT_ROUTE` is the exit node."""

from collections.abc import Iterator, Mapping
from ipaddress import IPv6Network
from typing import NamedTuple

from actors.host.layout import Layout
from smeg import messages as m
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import mapped
from smeg.model.host_setup.host_plan import MeshOnHost
from smeg.model.routes.load_balancing import DEFAULT_ROUTE

OfferResults = tuple[m.AdvertisementsChecked, Mapping[IPv6Network, Problem]]
"""The report on the checked offers of one mesh, and the problem of each offer that has failed."""


class SetupProblems(NamedTuple):
    """Why NAT, IPv4 and IPv6 forwarding, and the exit node's DNS server fail in one mesh. None if nothing failed."""

    nat: Problem | None
    ipv4: Problem | None
    ipv6: Problem | None
    dns: Problem | None
    address: Problem | None = None
    """Why the host lacks its IPv4 address in the mesh."""


def check_offers(layout: Layout, mesh: MeshOnHost, problems: SetupProblems) -> OfferResults:
    """`layout` has the host's settings, and in `facts` a snapshot of the kernel's network state."""
    results = dict(_results(layout, mesh, problems))
    failed = {network: problem for network, problem in results.items() if problem is not None}
    reason = next((problem.message for problem in failed.values()), "")
    return m.AdvertisementsChecked(mesh.id, frozenset(results), frozenset(failed), reason), failed


def _results(layout: Layout, mesh: MeshOnHost, problems: SetupProblems) -> Iterator[tuple[IPv6Network, Problem | None]]:
    """Each offer with its problem, or None if it works. Skips those that await an IPv4 address or a DNS server."""
    for network in layout.settings.routes.behind - {DEFAULT_ROUTE}:  # The IPv6 subnets behind this subnet router.
        lacks_nat = problems.nat is not None and network in layout.own_subnets  # Only `smeg-cli share` needs NAT.
        yield network, (problems.nat if lacks_nat else problems.ipv6)

    published = {share.network for share in mesh.local_subnets}  # What the members already know of.
    for share in layout.settings.shared.ipv4:
        if problems.ipv4 is not None or share.network in published:
            yield mapped(share.network), problems.ipv4  # Offers name IPv4 subnets as IPv4-mapped prefixes.

    for service in mesh.service_addresses:  # It leads to this host itself, so it needs no forwarding.
        yield mapped(service.network), problems.nat or problems.address

    yield from _exit_results(layout, mesh, problems)


def _exit_results(
    layout: Layout, mesh: MeshOnHost, problems: SetupProblems
) -> Iterator[tuple[IPv6Network, Problem | None]]:
    """The result for the default route, if this host offers it."""
    if layout.is_exit:
        # IPv6 is optional. A host with a kill switch has a default route for it, through the exit node that it uses.
        has_ipv6 = layout.has_kill_switch or any(6 in link.default_routes for link in layout.facts.links)
        ipv6_problem = problems.ipv6 if has_ipv6 else None
        problem = problems.ipv4 or ipv6_problem or problems.dns
        is_ready = mesh.address is not None and mesh.answers_dns
        if problem is not None or is_ready:
            yield DEFAULT_ROUTE, problem
    elif layout.advertises_default:  # With `advertiseDefaults`, the user sets up the exit node.
        yield DEFAULT_ROUTE, problems.ipv6
