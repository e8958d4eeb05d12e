"""Finds the signs that a network is about to be shared on the wrong machine, and says who would lose its packets."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from ipaddress import ip_network

from smeg.commands.shares import ShareRow
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.errors import Problem
from smeg.model.host_setup.kernel_routing import DEAD_END, ListedRoute, Network

SITE_HAS_LOWER_PRIORITY = "site-comes-later"
"""The code of the only warning after which the other members lose nothing."""


def share_warnings(
    networks: Sequence[str], site: str, others: Collection[ShareRow], routes: Collection[ListedRoute]
) -> list[Problem]:
    """`networks` are the network and the range that was chosen for it, if any. `others` are the shares of the other
    members. `routes` are this host's routes to the network."""
    shared, *chosen = map(ip_network, networks)
    found = [*_by_default_route(shared, routes)]
    is_elsewhere = bool(found)
    for mesh in sorted({row["mesh"] for row in others}):
        rows = [row for row in others if row["mesh"] == mesh]
        found += _same_network(shared, site, rows, is_elsewhere)
        # A machine at the same site leads to the same machines.
        rivals = [row for row in rows if is_elsewhere or row["site"] != site]
        found += (warning for each in (shared, *chosen) for warning in _part_of_wider(each, rivals))
    return found


def _by_default_route(network: Network, routes: Collection[ListedRoute]) -> Iterator[Problem]:
    """That is right for some networks, such as another subnet in a cloud. The routes of a VPN for all traffic count as
    a default route."""
    outside = (each for each in routes if not each.interface.startswith(MESH_PREFIX) and each.interface != DEAD_END)
    usable = [each for each in outside if each.kind in ("unicast", "local") and not each.is_own]
    if usable and all(each.is_wide for each in usable):
        message = f"this machine is not in {network}: only its default route leads there"
        yield Problem("only-default-route", message, "if the network is elsewhere, run `share` on a member in it")


def _same_network(network: Network, site: str, rows: Collection[ShareRow], is_elsewhere: bool) -> Iterator[Problem]:
    """The plain addresses of an IPv4 network lead to the site whose name comes first (`smeg/model/routes/shares.py`).
    Members at one site replace each other, and so do all that share an IPv6 network."""
    same = [row for row in rows if ip_network(row["network"]) == network]
    if not same:
        return
    first = min(row["site"] for row in same)
    holders = [row for row in same if row["site"] == first]
    names, mesh = _names(holders), holders[0]["mesh"]
    # The warning about the default route has the better hint.
    hint = "" if is_elsewhere else _remedy(holders[0])
    if network.version == 6 or first == site:
        if is_elsewhere:
            message = f"members of {mesh} may then route {network} through this machine instead of {names}"
            yield Problem("displaces-share", message)
    elif site < first:
        message = f"this takes {network} from {names}: the members of {mesh} then route it through this machine"
        yield Problem("displaces-share", message, hint)
    else:
        message = f"for the other members of {mesh}, {network} keeps leading to {names}"
        if is_elsewhere:
            message += ", but this machine then loses its route to it"
        yield Problem(SITE_HAS_LOWER_PRIORITY, message, hint)


def _part_of_wider(network: Network, rows: Collection[ShareRow]) -> Iterator[Problem]:
    """The longer prefix wins."""
    around: dict[Network, list[ShareRow]] = {}
    for row in rows:
        for wider in (ip_network(each) for each in (row["network"], row["range"]) if each):
            if network.network_address in wider and wider.prefixlen < network.prefixlen:
                around.setdefault(wider, []).append(row)
    is_new = not any(ip_network(row["network"]) == network for row in rows)
    if around and is_new:
        wider = max(around, key=lambda each: each.prefixlen)
        names, mesh = _names(around[wider]), around[wider][0]["mesh"]
        message = (
            f"this takes {network} out of {wider} of {names}: the members of {mesh} then route it through this machine"
        )
        yield Problem("displaces-share", message)


def _names(rows: Collection[ShareRow]) -> str:
    return " and ".join(sorted({row["name"] for row in rows}))


def _remedy(holder: ShareRow) -> str:
    same_site = f"if both machines are in one network, add `--site {holder['site']}`"
    return f"{same_site}; otherwise each site is reached by its mapped subnet, which `smeg-cli shares` shows"
