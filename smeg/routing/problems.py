"""The problems that people are shown when routes cannot be as the configuration says."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv4Network, IPv6Network

from smeg.errors import Problem
from smeg.model.ipv4 import free_range, plain
from smeg.model.load_sharing import DEFAULT

EXIT_GONE = "exit-gone"
EXIT_LOOP = "exit-loop"
IPV4_CLASH = "ipv4-clash"
UPLINK_LOST = Problem(
    "uplink-lost",
    "no target of exitProbe accepts a connection, so this node does not advertise what is behind it",
    "repair the connection to the targets; the node then advertises again by itself",
)


def advertise_refused(prefix: IPv4Network | IPv6Network) -> Problem:
    option = "--exit" if prefix == DEFAULT else f"--prefix {prefix}"
    message = f"this node is set to advertise {prefix}, but its certificate in the mesh does not allow it"
    return Problem(
        "advertise-refused", message, f"run `smeg-cli grant NODE {option}` on an admin, with the name of this node"
    )


def networks_lost(networks: Iterable[IPv6Network]) -> Problem:
    which = ", ".join(str(plain(network)) for network in sorted(networks))
    message = f"this host has no route to {which}, which it is set to advertise, so other members do not use it"
    return Problem("network-lost", message, "restore the link or the route; the node then advertises again by itself")


def bridged_around(apart: str, bridged: str) -> Problem:
    """`apart` and `bridged` are the names of two own meshes."""
    what = f"other nodes bridge {apart} and {bridged}, but this node does not: traffic between them may be lost here"
    hint = "set advertiseRoutes for all meshes that other nodes connect, or for none of them"
    return Problem("bridged-around", what, hint)


def name_doubled(name: str, mesh: str) -> Problem:
    what = f"two meshes of this node are called {name}, so the settings for that name apply to neither"
    return Problem("name-doubled", what, f"use ids instead of names in the configuration; this mesh is {mesh}")


def ipv4_clash(mesh: IPv4Network, taken: Collection[IPv4Network]) -> Problem:
    message = f"this host has no IPv4 in its mesh, because another of its networks overlaps {mesh}"
    free = free_range(taken) or "RANGE"
    hint = f"to move the mesh to another network, run `smeg-cli ipv4 on --range {free}` on an admin's machine"
    return Problem(IPV4_CLASH, message, hint)


def address_lost(address: IPv4Address, rival: str) -> Problem:
    message = f"this node has another IPv4 address now: {rival} had taken {address}, too, and keeps it"
    return Problem("ipv4-changed", message, "`smeg-cli members` shows the new one; names lead there already")


def range_lost(network: IPv4Network, part: IPv4Network | None, rival: str) -> Problem:
    message = f"{network} no longer has the range {part}: {rival} had taken it, too, and keeps it"
    return Problem("range-changed", message, "`smeg-cli shares` shows the present ranges")


def range_taken(network: IPv4Network, part: IPv4Network, site: str) -> Problem:
    message = f"{network} is shared without a range, because the site {site} has {part}"
    return Problem("range-taken", message, f"choose another one: `smeg-cli share {network} --as RANGE`")


def ipv4_full(mesh: IPv4Network) -> Problem:
    message = f"this node has no IPv4 address, because all addresses for members in {mesh} are taken"
    return Problem("ipv4-full", message, "evict members that are gone: `smeg-cli members` shows them")


def exit_loop(names: Iterable[str]) -> Problem:
    """`names` are the exits that this one is set to use, but does not."""
    message = f"this exit does not use {' or '.join(sorted(names)[:3])}, because the traffic could come back here"
    hint = "on one of these exits, choose another one with `smeg-cli exit use NODE`, or run `smeg-cli exit off`"
    return Problem(EXIT_LOOP, message, hint)


def exit_gone(name: str, blocks_ipv4: bool) -> Problem:
    why = f"the exit {name} is gone" if name else "there is no exit"
    message = f"{'Traffic' if blocks_ipv4 else 'IPv6 traffic'} to the internet is blocked, because {why}"
    hint = "it goes on when an exit is back; to go on without one, run `smeg-cli exit off`"
    return Problem(EXIT_GONE, message, hint)
