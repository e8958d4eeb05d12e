"""Sets this host's IPv4 address in each mesh, and its IPv4 routes to members and shared networks, with `ip`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import Any

import orjson

from smeg.edges.system.address_guard import AddressGuard
from smeg.edges.system.commands import run
from smeg.edges.system.host_routes import PROTOCOL
from smeg.edges.system.interfaces import ipv4_addresses, mesh_interfaces
from smeg.edges.system.sysctls import set_ipv4_sysctl
from smeg.edges.wireguard.routes import GOSSIP_RULE, HOST_RULE, METRIC, UNMARKED_RULE
from smeg.model.device import DIRECT_MARK
from smeg.model.exits import GOSSIP_DSCP
from smeg.model.host_plan import Attachment
from smeg.model.ipv4 import PRIVATE, is_private
from smeg.model.shares import WIDEST

SHARED_TABLE = DIRECT_MARK + (2 << 24)
_RULES = (
    f"priority {HOST_RULE} lookup main suppress_prefixlength {WIDEST - 1}",
    f"priority {GOSSIP_RULE} tos {GOSSIP_DSCP << 2:#x} lookup main",
    f"priority {UNMARKED_RULE} not fwmark {DIRECT_MARK} lookup {SHARED_TABLE}",
)


class HostIpv4:
    """Keeps the IPv4 addresses of the mesh interfaces, and the routes through them."""

    def __init__(self) -> None:
        self._guards: dict[str, AddressGuard] = {}
        """The filters that keep neighbours away from these addresses, by interface."""
        self._has_shared_routes = True
        """Whether there may be routes to shared networks. An earlier daemon may have left some."""

    def ensure(self, attachments: Iterable[Attachment], detached: Iterable[str]) -> None:
        """Give this host IPv4 in exactly these meshes. `detached` are the interfaces of the other meshes."""
        self.remove_unused_guards()
        for interface in filter(_is_attached, detached):
            _detach(interface)
            self._guards.pop(interface, AddressGuard(interface, "ip")).close()
        existing = mesh_interfaces()
        shared: dict[IPv4Network, str] = {}
        for each in (each for each in attachments if each.interface in existing):
            self._guards.setdefault(each.interface, AddressGuard(each.interface, "ip")).ensure([each.address])
            _attach(each)
            # If two meshes have the same network, the first one counts.
            shared = dict.fromkeys(each.shared, each.interface) | shared
        if shared or self._has_shared_routes:
            set_shared_routes(shared)
        self._has_shared_routes = bool(shared)

    def remove_unused_guards(self) -> None:
        """Remove the filters of interfaces that no longer exist."""
        for interface in self._guards.keys() - mesh_interfaces():
            self._guards.pop(interface).close()


def _attach(attachment: Attachment) -> None:
    """Set the address, and the routes to the members and static clients."""
    name, own, network = attachment.interface, attachment.address, attachment.network
    commands = []
    for address in _own_addresses(name):
        if address != own:
            commands.append(f"address del {address}/32 dev {name}")
        if address not in network:
            # An admin has given the mesh another network.
            former = IPv4Interface((address, network.prefixlen)).network
            commands.append(f"route del {former} dev {name} proto {PROTOCOL}")
    # Removing the first address could remove the others, so the new one comes last.
    commands.append(f"address replace {own}/32 dev {name}")
    networks = [network, *([attachment.static_clients] if attachment.static_clients is not None else [])]
    commands += [f"route replace {each} dev {name} metric {METRIC} proto {PROTOCOL}" for each in networks]
    run_ip_batch(commands)
    # Answers may come by this interface, although the host's own routes lead to the sender by another.
    set_ipv4_sysctl(f"conf/{name}/rp_filter", "2")


def set_shared_routes(interfaces: Mapping[IPv4Network, str]) -> None:
    """Route exactly these shared networks through these interfaces, in a table of their own.

    The host's own routes come first, except very wide ones such as the default route. So a host reaches the networks
    that it is in directly. Packets of WireGuard and of gossip never take these routes, because the tunnel to the member
    may itself lead through such a network."""
    routed = {IPv4Network(row["dst"]) for row in _ip_json("route", "show", "table", str(SHARED_TABLE))}
    table = f"table {SHARED_TABLE} proto {PROTOCOL}"
    run_ip_batch(
        [
            *(f"rule {'add' if interfaces else 'del'} {rule} protocol {PROTOCOL}" for rule in _RULES),
            *(f"route replace {network} dev {name} {table}" for network, name in sorted(interfaces.items())),
            *(f"route del {network} {table}" for network in sorted(routed - interfaces.keys())),
        ]
    )


def _own_addresses(interface: str) -> list[IPv4Address]:
    """The addresses that this module has set. People may have added others."""
    found = (each for row in _ip_json("address", "show", "dev", interface) for each in row["addr_info"])
    addresses = [IPv4Address(each["local"]) for each in found if each["prefixlen"] == 32]
    return [address for address in addresses if is_private(IPv4Network(address))]


def _ip_json(*command: str) -> list[dict[str, Any]]:
    """The answer of `ip`. Nothing if it failed."""
    found: list[dict[str, Any]] = orjson.loads(run(["ip", "-4", "-json", *command]).output or "[]")
    return found


def _is_attached(interface: str) -> bool:
    return any(each.interface == interface and is_private(IPv4Network(each.address)) for each in ipv4_addresses())


def _detach(interface: str) -> None:
    """Remove the IPv4 address of a mesh interface, and the routes to its members."""
    addresses = (f"address flush dev {interface} to {network}" for network in PRIVATE)
    run_ip_batch([*addresses, f"route flush dev {interface} proto {PROTOCOL}"])


def run_ip_batch(commands: Iterable[str]) -> None:
    """Run commands of `ip -4`. Some of them fail because what they do is done already."""
    run(["ip", "-4", "-force", "-batch", "-"], "".join(f"{command}\n" for command in commands))
