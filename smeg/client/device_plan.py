"""Decides the endpoint, AllowedIPs, DNS servers and MTU of a device's WireGuard config files, before it is added."""

from collections.abc import Callable, Collection
from functools import cached_property
from ipaddress import ip_network

from msgspec import Struct

from smeg.client.device_options import read_options
from smeg.commands.devices import MIN_DEVICE_MTU, DeviceOptions, FileTemplate, PeerHost, PreparedDevice
from smeg.config.values import parse_public_endpoint
from smeg.documents.endpoints import Endpoint, is_private, parse_endpoint
from smeg.errors import LocalError
from smeg.model.devices.failover import SPARE_RANGE
from smeg.model.devices.files import EVERYTHING, MAX_NETWORKS, MESH_DNS, NO_DNS, RANGES, FileOptions, best_endpoint
from smeg.model.routes.load_balancing import OVERLAY_BITS
from smeg.util.prefixes import (
    ALL_MESHES,
    Network,
    collapse_networks,
    disjoint_from,
    intersection,
    is_within,
    not_within,
    parse_networks,
)
from smeg.util.replacing import replace

MAX_SEARCH_DOMAINS = 3
"""Search domains that are copied from the peer. Each makes the QR code larger."""
Resolve = Callable[[str], Collection[str]]
"""Returns the addresses of a host name."""


def plan_files(
    request: DeviceOptions,
    device: PreparedDevice,
    peer: FileTemplate,
    host: PeerHost,
    resolve: Resolve,
    is_remote: bool = False,
) -> FilePlan:
    """Combine the request with what the daemon reports about the device, its peer and the peer's host.
    Raises `LocalError` if the request cannot be met."""
    options = read_options(request, device["options"])
    endpoints = _endpoints(device, options)
    addresses = {}
    for endpoint in endpoints:
        literal = parse_networks([endpoint.host])
        addresses[endpoint] = literal or parse_networks(resolve(endpoint.host))
    uses_exit = request.get("exit", device["exit"])
    plan = FilePlan(device, peer, host, options, uses_exit, endpoints, addresses, request, is_remote)

    if not plan.uses_exit:
        for network in parse_networks(options.networks):
            plan.check_routable(network)
    elif request.get("networks") and options.networks:
        message = "with --exit the file routes all networks, so --networks would have no effect"
        raise LocalError("bad-argument", message, "leave out --networks, or give --no-exit")
    return plan


def _endpoints(device: PreparedDevice, options: FileOptions) -> list[Endpoint]:
    own = parse_endpoint(device["endpoint"])
    if options.endpoint:
        chosen = parse_public_endpoint(options.endpoint)
        own = Endpoint(chosen.host, chosen.port or own.port)
    if "spare" not in device:
        return [own]
    spare = best_endpoint(map(parse_endpoint, device["spare"]["endpoints"]))
    return [own, parse_endpoint(spare)]


class FilePlan(Struct, frozen=True, dict=True):
    """The contents of the file for this peer, and of the file for the device's spare peer if it has one."""

    device: PreparedDevice
    peer: FileTemplate
    """Its `networks` are those that members route to, and `without_range` the ones among them that have no
    mapped subnet. `private_ipv6` are the parts of `fd00::/8` that are in use."""
    host: PeerHost
    options: FileOptions
    uses_exit: bool
    endpoints: list[Endpoint]
    """The endpoint of this peer, and then that of the spare peer."""
    addresses: dict[Endpoint, list[Network]]
    """The addresses of each endpoint, as networks with one address."""
    request: DeviceOptions | None = None
    """The user's request, for warnings that suggest a similar command."""
    is_remote: bool = False
    """Whether the peer is another machine."""
    reach: list[Network] | None = None
    """For a guest: the networks in her reach. Any other route would only hide addresses of her own LAN."""
    is_guest: bool = False

    def with_route(self, network: Network) -> FilePlan:
        """This plan with a network added to `--networks`, unless the file routes it already, or the user has chosen
        mapped subnets. Raises `LocalError` if the file cannot route it."""
        chosen = self.options.networks
        if RANGES in chosen or is_within(network, self.allowed_ips):
            return self
        self.check_routable(network)
        if len(chosen) >= MAX_NETWORKS:
            message = f"the file cannot route {network}: it has {MAX_NETWORKS} networks already"
            raise LocalError("bad-argument", message, "give fewer, larger subnets")
        return replace(self, options=replace(self.options, networks=(*chosen, str(network))))

    @property
    def has_failover(self) -> bool:
        return self.device.get("failover", False)

    @property
    def failover_endpoint(self) -> Endpoint:
        """The spare's endpoint as an address, because the apps do not start if any endpoint fails to resolve."""
        named = self.endpoints[1]
        address = min(self.addresses[named], key=lambda each: each.version).network_address
        return Endpoint(str(address), named.port)

    def why_no_failover(self) -> str:
        """Why one file cannot have two peers, whoever the second is. Empty if it can."""
        if self.uses_exit:
            return "only one peer can have the default route of --exit"
        if self.dns_servers != (MESH_DNS,):
            return "a guest needs `--dns mesh` for that" if self.is_guest else "it needs the default --dns"
        # Only within `fd00::/8` does the longest common prefix rule out the twin address as a source.
        if outside := [
            each for each in not_within(self.allowed_ips, parse_networks([ALL_MESHES])) if each.version == 6
        ]:
            return f"the file routes {outside[0]}, which is outside {ALL_MESHES}"
        if clashing := [each for each in (*self.allowed_ips, *self.endpoint_addresses) if each.overlaps(SPARE_RANGE)]:
            return f"it needs {SPARE_RANGE}, which overlaps {clashing[0]}"
        return ""

    def check_failover(self) -> None:
        """Raises `LocalError`."""
        reason = self.why_no_failover()
        if not reason and not self.addresses[self.endpoints[1]]:
            reason = f"{self.endpoints[1].host} does not resolve"
        if reason:
            hint = "use --spare; a renewal also takes --no-spare"
            error = LocalError("bad-argument", f"the device cannot fail over automatically: {reason}", hint)
            raise error.about("failover", reason)

    @property
    def mtu(self) -> int:
        return self.options.mtu or MIN_DEVICE_MTU

    @property
    def endpoint(self) -> Endpoint:
        return self.endpoints[0]

    @property
    def endpoint_addresses(self) -> list[Network]:
        """AllowedIPs must not contain these addresses, or the tunnel would be routed through itself."""
        return [address for addresses in self.addresses.values() for address in addresses]

    @property
    def has_host_name(self) -> bool:
        return not parse_networks([self.endpoint.host])

    @property
    def is_behind_nat(self) -> bool:
        """Whether the first endpoint has a public IPv4 address that is not an address of this host."""
        addresses = (str(each.network_address) for each in self.addresses[self.endpoint] if each.version == 4)
        return any(not is_private(each) and each not in self.host["addresses"] for each in addresses)

    def check_routable(self, network: Network) -> None:
        """Raises `LocalError` unless the peer can forward the device's packets to this network."""
        peer = self.peer
        host_routes = parse_networks(self.host["routed"])
        on_peer = parse_networks((peer["ipv4_network"], *peer["private_ipv6"], *peer["shared_here"]))
        via_members = parse_networks((*peer["networks"], *peer["shared_elsewhere"]))
        is_reachable = str(network) == ALL_MESHES or is_within(network, collapse_networks([*on_peer, *via_members]))

        if not is_reachable:
            reason = f"{peer['name']} neither shares this network nor reaches it through a member"
            hint = "`smeg-cli shares` lists the shared subnets; for the internet, use --exit"
        elif any(map(network.overlaps, self.endpoint_addresses)):
            reason = "it contains an endpoint of the device, which would cause a routing loop"
            hint = "use its mapped subnet, which `smeg-cli shares` shows, or give another --endpoint"
        elif any(map(network.overlaps, host_routes)) and not is_within(network, collapse_networks(on_peer)):
            precedence = "which takes precedence over the shared subnet"
            reason = f"{peer['name']} has its own route to these addresses, {precedence}"
            hint = "use its mapped subnet, which `smeg-cli shares` shows"
        else:
            return
        raise LocalError("bad-argument", f"the file cannot route {network}: {reason}", hint)

    @cached_property
    def requested_networks(self) -> list[Network]:
        """The networks that the options ask for. The keyword `RANGES` keeps only mapped subnets (1:1 NAT),
        which cannot clash with the device's LAN, and leaves out real IPv4 subnets."""
        peer = self.peer
        chosen = self.options.networks
        if RANGES in chosen:
            defaults = [each for each in peer["networks"] if each not in peer["without_range"]]
        else:
            defaults = [*peer["shared_here"], *peer["networks"]]
        offered = parse_networks((*defaults, *peer["private_ipv6"]))
        if self.reach is not None:
            overlay = ip_network(peer["address"]).supernet(new_prefix=OVERLAY_BITS)
            offered = intersection(offered, [overlay, *self.reach])
        return list(dict.fromkeys((*parse_networks(chosen), *offered)))

    @cached_property
    def _mesh_networks(self) -> list[Network]:
        """The requested network that contains the mesh's IPv6 prefix, and the mesh's IPv4 network."""
        peer_address = ip_network(self.peer["address"])
        own = [each for each in self.requested_networks if is_within(peer_address, [each])]
        return [*collapse_networks(own), ip_network(self.peer["ipv4_network"])]

    @cached_property
    def extra_networks(self) -> list[Network]:
        """The requested networks outside `_mesh_networks`, aggregated and cut to fit into `recorded_networks`."""
        loop_free = disjoint_from(self.requested_networks, self.endpoint_addresses)
        usable = [each for each in loop_free if not is_within(each, self._mesh_networks)]
        while len(collapse_networks(usable)) >= MAX_NETWORKS:
            usable.pop()
        return collapse_networks(usable)

    @property
    def recorded_networks(self) -> list[Network]:
        """The value of `FileInputs.networks`."""
        return [*(each for each in self._mesh_networks if each.version == 6), *self.extra_networks]

    @cached_property
    def allowed_ips(self) -> list[Network]:
        return parse_networks(EVERYTHING) if self.uses_exit else [*self._mesh_networks, *self.extra_networks]

    @property
    def dns_servers(self) -> tuple[str, ...]:
        """By default only the peer. Android prefers any server that speaks TLS, and would ask it for mesh names."""
        # A guest's lookups are not her host's business. But in a full tunnel, her own resolver may be unreachable.
        default = NO_DNS if self.is_guest and not self.uses_exit else MESH_DNS
        chosen = self.options.dns or (default,)
        return tuple(server for server in chosen if server != NO_DNS)

    @property
    def search_domains(self) -> tuple[str, ...]:
        domain = self.peer["domain"]
        shared = parse_networks(self.peer["shared_here"])
        # The search list of a host may have the domains of its other meshes.
        zone = domain[domain.index(".") :]
        host_domains = [each for each in self.host["search_domains"] if not f".{each}".endswith(zone)]
        routes_peer_lan = any(subnet.overlaps(routed) for subnet in shared for routed in self.allowed_ips)
        mesh_domains = [domain] if MESH_DNS in self.dns_servers else []
        if not routes_peer_lan:
            return tuple(mesh_domains)
        return (*mesh_domains, *host_domains[:MAX_SEARCH_DOMAINS])

    @property
    def fqdn(self) -> str:
        """The device's DNS name. It includes the peer's name if the device's own name is ambiguous."""
        peer_label = [self.peer["name"]] if self.device["namesakes"] else []  # Other machines with the same name.
        return ".".join((self.device["name"], *peer_label, self.peer["domain"]))
