"""Builds the problems that `status` shows when routes or IPv4 addresses cannot be set up as configured.

A *site* is a name that tells equal subnets at different locations apart. A *mapped subnet* is 1:1 NATed to a real one.
"""

from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv4Network, IPv6Network
from typing import Literal

from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import free_mesh_network, unmapped
from smeg.model.per_mesh_config import SHORT_ID
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.shares import NESTING_TAG
from smeg.problems import exits, routes
from smeg.util.notation import first_few

_BY_TENURE = ", because this node is temporary"
GUESTS_DO_NOT_BRIDGE = "members ignore the routes that a guest bridges"
CLOSED_TO_GUEST = "this node is a guest that may exchange nothing with that subnet, so it installs no route to it"
NO_TARGET_ANSWERS = routes.UPLINK_LOST.problem(
    "no target of exitProbe accepts a connection, so this node does not advertise what is behind it"
)


def advertise_refused(prefix: IPv4Network | IPv6Network, mesh_name: str, own_name: str) -> Problem:
    offer = "be an exit node" if prefix == DEFAULT_ROUTE else f"advertise {prefix}"
    message = f"this node is set to {offer}, but its certificate in the mesh does not allow it"
    option, stop = _grant_option(prefix), stop_command(prefix)
    return routes.ADVERTISE_REFUSED.problem(message, mesh=mesh_name, node=own_name, option=option, stop=stop)


def offer_limited(prefix: IPv4Network | IPv6Network, mesh_name: str, own_name: str) -> Problem:
    offer = "exit node service" if prefix == DEFAULT_ROUTE else prefix
    message = f"this node does not offer {offer} in {mesh_name}, because its certificate there does not allow that"
    return routes.ADVERTISING_LIMITED.problem(message, mesh=mesh_name, node=own_name, option=_grant_option(prefix))


def _grant_option(prefix: IPv4Network | IPv6Network) -> str:
    return "--exit" if prefix == DEFAULT_ROUTE else f"--prefix {prefix}"


def stop_command(prefix: IPv4Network | IPv6Network) -> str:
    """The command of `smeg-cli` with which a node ends its own offer of a prefix."""
    return "exit offer --stop" if prefix == DEFAULT_ROUTE else f"unshare {prefix}"


def networks_lost(networks: Iterable[IPv6Network]) -> Problem:
    which = ", ".join(str(unmapped(network)) for network in sorted(networks))  # IPv4-mapped prefixes become IPv4.
    message = f"this host has no route to {which}, which it is set to advertise, so other members do not use it"
    return routes.NETWORK_LOST.problem(message)


def bridged_elsewhere(unbridged_name: str, bridged_name: str) -> Problem:
    both = f"{unbridged_name} and {bridged_name}"
    message = f"other nodes bridge {both}, but this node does not: traffic between them may be lost here"
    return routes.BRIDGED_BY_OTHERS.problem(message)


def guest_bridge(mesh_name: str) -> Problem:
    message = f"this node does not bridge {mesh_name}: it is a guest there, and {GUESTS_DO_NOT_BRIDGE}"
    return routes.GUEST_BRIDGE.problem(message)


def duplicate_mesh_name(name: str, mesh: str) -> Problem:
    """`mesh` is the id of one of the meshes that have this name."""
    message = f"two meshes of this node are called {name}, so the settings for that name apply to neither"
    return routes.MESH_NAME_AMBIGUOUS.problem(message, mesh=mesh)


def ipv4_clash(
    mesh: IPv4Network, culprit: str, taken: Collection[IPv4Network], internet: Literal["blocked", "direct"] | None
) -> Problem:
    """`culprit` names the host's address or route in `mesh`. `internet` is the fate of the exit node's IPv4."""
    cause = f"this host has no IPv4 in the mesh, because {culprit} overlaps the mesh's {mesh}"
    message = f"{cause}; members' IPv4 addresses and shared IPv4 subnets are unreachable"
    free = free_mesh_network(taken) or "RANGE"
    if internet == "blocked":
        message += "; IPv4 cannot use the exit node, so the kill switch blocks it"
        return routes.IPV4_CLASH.problem(message, "blocked", free=free)
    if internet == "direct":
        message += "; IPv4 cannot use the exit node, so it leaves directly"
    return routes.IPV4_CLASH.problem(message, free=free)


def address_lost(address: IPv4Address, competitor: str, by_tenure: bool = False) -> Problem:
    message = f"this node has another IPv4 address now: {competitor} had taken {address}, too, and keeps it"
    return routes.IPV4_CHANGED.problem(message + _BY_TENURE if by_tenure else message)


def address_taken(address: IPv4Address, holder: str, state: str) -> Problem:
    """`state` says why the holder is not listed as a member; empty if it is."""
    who = f"{holder} ({state})" if state else holder
    message = f"this node cannot take the IPv4 address {address}, because {who} has it"
    return routes.IPV4_TAKEN.problem(message, holder=holder)


def address_out_of_range(address: IPv4Address, network: IPv4Network) -> Problem:
    message = f"this node cannot take the IPv4 address {address}, because its last two octets are not for members"
    last_for_members = network[network.num_addresses // 2 - 1]
    return routes.IPV4_OUT_OF_RANGE.problem(message, first=network[1], last=last_for_members)


def address_unused(address: IPv4Address) -> Problem:
    message = f"this node does not use the IPv4 address {address}, because IPv4 is off in the mesh"
    return routes.IPV4_UNUSED.problem(message)


def mapped_subnet_lost(network: IPv4Network, mapped: IPv4Network, competitor: str, by_tenure: bool = False) -> Problem:
    message = f"{network} no longer has the mapped subnet {mapped}: {competitor} had taken it, too, and keeps it"
    return routes.MAPPED_SUBNET_CHANGED.problem(message + _BY_TENURE if by_tenure else message)


def mapped_subnet_taken(network: IPv4Network, mapped: IPv4Network, site: str) -> Problem:
    message = f"{network} is shared without a mapped subnet, because the site {site} has {mapped}"
    return routes.MAPPED_SUBNET_TAKEN.problem(message, network=network)


def mapped_subnet_is_real(network: IPv4Network, mapped: IPv4Network, site: str) -> Problem:
    message = f"{network} is not mapped to {mapped}, because the site {site} shares that subnet"
    return routes.MAPPED_SUBNET_TAKEN.problem(message, network=network)


def subnet_nested(
    subnet: IPv4Network | IPv6Network, wider: IPv4Network | IPv6Network, router: str, mesh_name: str, own_name: str
) -> Problem:
    message = f"this node does not offer {subnet}, because that would take addresses out of {wider} of {router}"
    return routes.SUBNET_CONFLICT.problem(message, mesh=mesh_name, node=own_name, tag=NESTING_TAG)


def site_is_service(network: IPv4Network, site: str) -> Problem:
    message = f"this node does not offer {network}, because its site {site} is the name of a service"
    return routes.SUBNET_CONFLICT.problem(message, "service")


def ipv4_full(mesh: IPv4Network) -> Problem:
    message = f"this node has no IPv4 address, because all addresses for members in {mesh} are taken"
    return routes.IPV4_FULL.problem(message)


def exit_ambiguous(name: str, nodes: Iterable[NodeKey]) -> Problem:
    ids = first_few(sorted(node_id(node)[:SHORT_ID] for node in nodes))
    return exits.EXIT_AMBIGUOUS.problem(f"no exit node is used, because several match `exitUse: {name}`: {ids}")


def exit_in_other_mesh(name: str, mesh_name: str) -> Problem:
    message = f"the exit node {name} in {mesh_name} is not used, because `exitUse` first matched in another mesh"
    return exits.EXIT_IN_OTHER_MESH.problem(message, name=name)


def exit_loop(names: Iterable[str]) -> Problem:
    """`names` are the exit nodes that this one is set to use, but does not."""
    which = " or ".join(sorted(names)[:3])
    message = f"this exit node does not use {which}, because that could cause a routing loop"
    return exits.EXIT_LOOP.problem(message)


def exit_gone(name: str, blocks_ipv4: bool, blocks_devices: bool = False) -> Problem:
    """`blocks_devices`: whether the kill switch also blocks the DNS queries that this peer forwards for devices."""
    why = f"the exit node {name} is unavailable" if name else "there is no exit node"
    traffic = "Traffic" if blocks_ipv4 else "IPv6 traffic"
    message = f"{traffic} to the internet is blocked by the kill switch, because {why}"
    if blocks_devices:
        also = "this also blocks the DNS queries of this peer's devices to the internet, even if they use no exit node"
        return exits.EXIT_UNAVAILABLE.problem(f"{message}; {also}", "devices")
    return exits.EXIT_UNAVAILABLE.problem(message)
