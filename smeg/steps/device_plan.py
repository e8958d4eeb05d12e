"""Decides what goes into the files of a device, before the device is added or renewed."""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import cached_property
from ipaddress import ip_network

from msgspec import Struct

from smeg.commands.devices import MIN_DEVICE_MTU, DeviceOptions, FileTemplate, PeerHost, PreparedDevice
from smeg.config.values import public_endpoint
from smeg.documents.endpoints import Endpoint, is_private, parse_endpoint
from smeg.errors import LocalError
from smeg.interface.wg_quick import ALL_MESHES, EVERYTHING
from smeg.model.devices.files import MAX_NETWORKS, MESH_DNS, NO_DNS, RANGES, FileOptions, best_endpoint
from smeg.model.devices.networks import Network, apart_from, is_within, merged, parse_networks
from smeg.steps.device_options import read_options

MAX_SEARCH_DOMAINS = 3
"""Search domains that are copied from the peer. Each makes the QR code larger."""
Resolve = Callable[[str], Collection[str]]
"""Returns the addresses of a host name."""


def plan_files(
    wishes: DeviceOptions, device: PreparedDevice, peer: FileTemplate, host: PeerHost, resolve: Resolve
) -> FilePlan:
    """Raises `LocalError` if the wishes cannot be met."""
    options = read_options(wishes, device["options"])
    endpoints = [parse_endpoint(device["endpoint"])]
    if options.endpoint:
        chosen = public_endpoint(options.endpoint)
        endpoints = [Endpoint(chosen.host, chosen.port or endpoints[0].port)]
    if "spare" in device:
        endpoints.append(parse_endpoint(best_endpoint(map(parse_endpoint, device["spare"]["endpoints"]))))
    addresses = {each: parse_networks([each.host]) or parse_networks(resolve(each.host)) for each in endpoints}
    plan = FilePlan(device, peer, host, options, wishes.get("exit", device["exit"]), endpoints, addresses, wishes)
    if not plan.uses_exit:
        for network in parse_networks(options.networks):
            plan.check_is_delivered(network)
    elif wishes.get("networks") and options.networks:
        message = "with --exit the file routes all networks, so --networks would have no effect"
        raise LocalError("bad-argument", message, "leave out --networks, or give --no-exit")
    return plan


class FilePlan(Struct, frozen=True, dict=True):
    device: PreparedDevice
    peer: FileTemplate
    host: PeerHost
    options: FileOptions
    uses_exit: bool
    endpoints: list[Endpoint]
    """The endpoint of each file."""
    addresses: dict[Endpoint, list[Network]]
    """The addresses of each endpoint, as networks with one address."""
    wishes: DeviceOptions | None = None

    @property
    def mtu(self) -> int:
        return self.options.mtu or MIN_DEVICE_MTU

    @property
    def endpoint(self) -> Endpoint:
        return self.endpoints[0]

    @property
    def avoided(self) -> list[Network]:
        """A file must not route these addresses, because its tunnel would lead through itself."""
        return [address for addresses in self.addresses.values() for address in addresses]

    @property
    def has_host_name(self) -> bool:
        return not parse_networks([self.endpoint.host])

    @property
    def is_behind_nat(self) -> bool:
        """Whether the first endpoint has a public IPv4 address that is not an address of this host."""
        addresses = (str(each[0]) for each in self.addresses[self.endpoint] if each.version == 4)
        return any(not is_private(each) and each not in self.host["addresses"] for each in addresses)

    # Networks.

    def check_is_delivered(self, network: Network) -> None:
        peer = self.peer
        here = parse_networks((peer["ipv4_network"], *peer["private_ipv6"], *peer["shared_here"]))
        elsewhere = parse_networks((*peer["networks"], *peer["shared_elsewhere"]))
        if str(network) != ALL_MESHES and not is_within(network, merged([*here, *elsewhere])):
            reason = f"{peer['name']} neither shares this network nor reaches it through a member"
            hint = "`smeg-cli shares` lists the shared subnets; for the internet, use --exit"
        elif not apart_from([network], self.avoided):
            reason = "it contains an endpoint of the device, which would cause a routing loop"
            hint = "use its mapped subnet, which `smeg-cli shares` shows, or give another --endpoint"
        elif not is_within(network, merged(here)) and not apart_from([network], parse_networks(self.host["routed"])):
            reason = (
                f"{peer['name']} has its own route to these addresses, which takes precedence over the shared subnet"
            )
            hint = "use its mapped subnet, which `smeg-cli shares` shows"
        else:
            return
        raise LocalError("bad-argument", f"the file cannot route {network}: {reason}", hint)

    @cached_property
    def wanted(self) -> list[Network]:
        """The networks that the options ask for, whether or not the file can have them."""
        peer, chosen = self.peer, self.options.networks
        if RANGES in chosen:
            usual = [each for each in peer["networks"] if each not in peer["without_range"]]
        else:
            usual = [*peer["shared_here"], *peer["networks"]]
        return parse_networks(dict.fromkeys((*chosen, *usual, *peer["private_ipv6"])))

    @cached_property
    def _of_meshes(self) -> list[Network]:
        """The networks with which the file begins."""
        everywhere = [] if RANGES in self.options.networks else apart_from([ip_network(ALL_MESHES)], self.avoided)
        own = [each for each in self.wanted if is_within(ip_network(self.peer["address"]), [each])]
        return [*(everywhere or merged(own)), ip_network(self.peer["ipv4_network"])]

    @cached_property
    def further_networks(self) -> list[Network]:
        usable = [each for each in apart_from(self.wanted, self.avoided) if not is_within(each, self._of_meshes)]
        while len(merged(usable)) > MAX_NETWORKS:
            usable.pop()
        return merged(usable)

    @cached_property
    def routed(self) -> list[Network]:
        """The `AllowedIPs` of both files."""
        return parse_networks(EVERYTHING) if self.uses_exit else [*self._of_meshes, *self.further_networks]

    # Names.

    @property
    def dns_servers(self) -> tuple[str, ...]:
        if self.options.dns:
            return tuple(server for server in self.options.dns if server != NO_DNS)
        return (MESH_DNS, self.second_dns_server) if self.second_dns_server else (MESH_DNS,)

    @cached_property
    def second_dns_server(self) -> str:
        """A DNS server of the peer that the device can ask outside a failed tunnel. Empty if the file gets none.

        A device may also ask this server while the tunnel works. So a file has it only where the tunnel is likely to
        fail, and never where it would bypass a DNS filter or learn the names of an office."""
        host = self.host
        if self.options.dns or not (self.is_behind_nat or self.has_host_name):
            return ""
        if host["runs_dns_server"] or host["has_device_dns"] or host["has_outside_domains"]:
            return ""
        # A later server of the peer may be only its last resort, which filters nothing.
        remote = [each for each in parse_networks(host["resolvers"]) if not (each.is_loopback or each.is_link_local)]
        return next((str(server[0]) for server in apart_from(remote[:1], self.routed)), "")

    @property
    def search_domains(self) -> tuple[str, ...]:
        domain, shared = self.peer["domain"], parse_networks(self.peer["shared_here"])
        # The search list of a host may have the domains of its other meshes.
        zone = domain[domain.index(".") :]
        of_host = [each for each in self.host["search_domains"] if not f".{each}".endswith(zone)]
        reaches_home = apart_from(shared, self.routed) != shared
        return (
            *([domain] if MESH_DNS in self.dns_servers else ()),
            *(of_host[:MAX_SEARCH_DOMAINS] if reaches_home else ()),
        )

    @property
    def name_in_mesh(self) -> str:
        """A name that leads only to this device."""
        peer = [self.peer["name"]] if self.device["namesakes"] else []
        return ".".join((self.device["name"], *peer, self.peer["domain"]))
