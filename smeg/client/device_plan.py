"""Decides the endpoint, AllowedIPs, DNS servers and MTU of a device's WireGuard config files, before it is added."""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import cached_property
from ipaddress import ip_address, ip_network

from msgspec import Struct

from smeg.client.device_options import read_options
from smeg.commands.devices import MIN_DEVICE_MTU, DeviceOptions, FileTemplate, PeerHost, PreparedDevice
from smeg.config.values import parse_public_endpoint
from smeg.documents.endpoints import Endpoint, is_private, parse_endpoint
from smeg.errors import LocalError
from smeg.model.devices.files import MAX_NETWORKS, MESH_DNS, NO_DNS, RANGES, FileOptions, best_endpoint
from smeg.util.prefixes import ALL_MESHES, Network, collapse_networks, disjoint_from, is_within, parse_networks
from smeg.util.replacing import replace

EVERYTHING = ("0.0.0.0/0", "::/0")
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
    must_resolve_offline: bool = False
    """Whether the device needs DNS while its tunnel is dead, to sign in again after an expiry."""
    is_android: bool = False
    """Whether the user has said that the device runs Android."""

    def for_android(self) -> FilePlan:
        """This plan with `--dns mesh`, unless the request names DNS servers.

        Android's default, "Private DNS: Automatic", asks only the servers that speak TLS, if there are any. The peer
        does not, so a public second server gets all queries.
        """
        plan = replace(self, is_android=True)
        is_dns_requested = bool(self.options.dns) and "dns" in (self.request or {})
        if is_dns_requested:
            return plan
        return replace(plan, options=replace(self.options, dns=(MESH_DNS,)))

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
        return parse_networks(dict.fromkeys((*chosen, *defaults, *peer["private_ipv6"])))

    @cached_property
    def _mesh_networks(self) -> list[Network]:
        """The mesh's IPv4 network, and `fd00::/8`, which covers all meshes. This mesh's own prefix replaces `fd00::/8`
        if the user has chosen `RANGES`, or if an endpoint lies in `fd00::/8`."""
        candidates = [] if RANGES in self.options.networks else [ip_network(ALL_MESHES)]
        all_meshes = disjoint_from(candidates, self.endpoint_addresses)
        peer_address = ip_network(self.peer["address"])
        own = [each for each in self.requested_networks if is_within(peer_address, [each])]
        return [*(all_meshes or collapse_networks(own)), ip_network(self.peer["ipv4_network"])]

    @cached_property
    def extra_networks(self) -> list[Network]:
        """The requested networks outside `_mesh_networks`, aggregated and cut to `MAX_NETWORKS`."""
        loop_free = disjoint_from(self.requested_networks, self.endpoint_addresses)
        usable = [each for each in loop_free if not is_within(each, self._mesh_networks)]
        while len(collapse_networks(usable)) > MAX_NETWORKS:
            usable.pop()
        return collapse_networks(usable)

    @cached_property
    def allowed_ips(self) -> list[Network]:
        return parse_networks(EVERYTHING) if self.uses_exit else [*self._mesh_networks, *self.extra_networks]

    @property
    def dns_servers(self) -> tuple[str, ...]:
        if self.options.dns:
            return tuple(server for server in self.options.dns if server != NO_DNS)
        return (MESH_DNS, self.fallback_dns_server) if self.fallback_dns_server else (MESH_DNS,)

    @cached_property
    def fallback_dns_server(self) -> str:
        """A resolver of the peer that the device can query while the tunnel is down. Empty if the file gets none.

        Devices may also query it while the tunnel works. So it is added only if the tunnel is likely to fail (NAT or a
        dynamic address), and never if it would bypass a DNS filter (a local server, or one that is set for devices) or
        receive the queries for split DNS domains outside the mesh's zone.
        """
        if self.options.dns:
            return ""
        host = self.host
        public_server = self._public_dns_server()
        has_own_dns_rules = host["has_device_dns"] or host["has_outside_domains"]
        may_bypass = not (host["runs_dns_server"] or has_own_dns_rules)

        if self.must_resolve_offline:
            return public_server if may_bypass and not self.uses_exit else ""
        if self.is_remote:
            would_bypass = host["offers_exit"] and has_own_dns_rules
            return "" if self.uses_exit or would_bypass else public_server

        is_likely_to_fail = self.is_behind_nat or self.has_host_name
        if not is_likely_to_fail or not may_bypass:
            return ""
        # Use only the first resolver: a later one may be an unfiltered last resort.
        remote = [each for each in parse_networks(host["resolvers"]) if not (each.is_loopback or each.is_link_local)]
        outside_tunnel = disjoint_from(remote[:1], self.allowed_ips)
        return str(outside_tunnel[0].network_address) if outside_tunnel else ""

    def _public_dns_server(self) -> str:
        """Only the address is kept of the peer's text, because an IPv6 scope id may contain any character."""
        found = parse_networks([self.host["public_dns"]])
        return str(ip_address(found[0].network_address.packed)) if found else ""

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
