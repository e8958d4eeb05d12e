"""Warns if a subnet is about to be shared from the wrong machine, or would divert traffic from another subnet router.

A site is the name that tells equal IPv4 subnets at different locations apart. The subnet's real addresses lead to the
site that shared it first. Subnet routers of one site are redundant, and so are all those of one IPv6 subnet.
"""

from collections.abc import Collection, Iterator, Sequence
from ipaddress import ip_network

from smeg.commands.shares import ShareRow
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.errors import Problem
from smeg.model.host_setup.kernel_routing import SINK_INTERFACE, ListedRoute, Network
from smeg.model.routes.shares import NESTING_TAG

SITE_HAS_LOWER_PRIORITY = "site-comes-later"
"""The code of the only warning that leaves the routes of the other members unchanged."""


def share_warnings(
    networks: Sequence[str], site: str, others: Collection[ShareRow], routes: Collection[ListedRoute]
) -> list[Problem]:
    """All warnings about a new share. `networks` are the subnet and, optionally, its mapped subnet (1:1 NAT). `others`
    are the subnets that the other members share. `routes` are this host's kernel routes to the subnet."""
    shared, *mapped = map(ip_network, networks)
    warnings = [*_default_route_warning(shared, routes)]
    is_off_link = bool(warnings)
    for mesh in sorted({row["mesh"] for row in others}):
        rows = [row for row in others if row["mesh"] == mesh]
        warnings += _duplicate_warnings(shared, site, rows, is_off_link)
        # Another subnet router of the same site reaches the same hosts, so it does not compete.
        competing = [row for row in rows if is_off_link or row["site"] != site]
        for network in (shared, *mapped):
            warnings += _more_specific_warning(network, competing)
    return warnings


def _default_route_warning(network: Network, routes: Collection[ListedRoute]) -> Iterator[Problem]:
    """Warn if only a default route (or a full-tunnel VPN) leads to the subnet. In a cloud, that may be intended."""
    # Ignore smegmesh's own routes, including the default route of last resort on the dummy `SINK_INTERFACE`.
    non_mesh = (each for each in routes if not each.interface.startswith(MESH_PREFIX))
    foreign = (each for each in non_mesh if each.interface != SINK_INTERFACE and not each.is_own)
    usable = [each for each in foreign if each.kind in ("unicast", "local")]
    if usable and all(each.is_default_like for each in usable):
        message = f"this machine is not in {network}: only its default route leads there"
        yield Problem("only-default-route", message, "if the network is elsewhere, run `share` on a member in it")


def _duplicate_warnings(
    network: Network, site: str, rows: Collection[ShareRow], is_off_link: bool
) -> Iterator[Problem]:
    """Warn if other members share the same subnet. `is_off_link`: this host reaches it only by its default route."""
    duplicates = [row for row in rows if ip_network(row["network"]) == network]
    winning_routers = [row for row in duplicates if row["site"] == row["first_site"]]
    if not winning_routers:
        return
    names = _names(winning_routers)
    mesh = winning_routers[0]["mesh"]
    # The warning about the default route has the better hint.
    hint = "" if is_off_link else _duplicate_hint(winning_routers[0])

    is_redundant = network.version == 6 or winning_routers[0]["site"] == site
    if is_redundant:
        if is_off_link:
            message = f"members of {mesh} may then route {network} through this machine instead of {names}"
            yield Problem("displaces-share", message)
    else:
        message = f"for the other members of {mesh}, {network} keeps leading to {names}"
        if is_off_link:
            message += ", but this machine then loses its route to it"
        yield Problem(SITE_HAS_LOWER_PRIORITY, message, hint)


def _more_specific_warning(network: Network, rows: Collection[ShareRow]) -> Iterator[Problem]:
    """Warn if the subnet lies within a wider shared subnet, and would take its traffic by longest prefix match."""
    covering: dict[Network, list[ShareRow]] = {}
    for row in rows:
        real_and_mapped = [each for each in (row["network"], row["range"]) if each]
        for wider in map(ip_network, real_and_mapped):
            if network.network_address in wider and wider.prefixlen < network.prefixlen:
                covering.setdefault(wider, []).append(row)

    is_new = not any(ip_network(row["network"]) == network for row in rows)
    if covering and is_new:
        wider = max(covering, key=lambda each: each.prefixlen)
        names = _names(covering[wider])
        mesh = covering[wider][0]["mesh"]
        consequence = f"the members of {mesh} then route it through this machine"
        hint = f"at another site, that happens only if an admin has given this machine the tag {NESTING_TAG}"
        yield Problem("displaces-share", f"this takes {network} out of {wider} of {names}: {consequence}", hint)


def _names(rows: Collection[ShareRow]) -> str:
    return " and ".join(sorted({row["name"] for row in rows}))


def _duplicate_hint(router: ShareRow) -> str:
    same_site = f"if both machines are in one network, add `--site {router['site']}`"
    return f"{same_site}; otherwise each site is reached by its mapped subnet, which `smeg-cli shares` shows"
