"""Simulates the delivery of UDP packets between hosts, with address families, NATs and stateful firewalls.

NATs work as in Linux: filtering is address- and port-dependent (RFC 4787), and there is no hairpinning. A firewall
filters in the same way without translating addresses.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address

from scenarios.script.model import Group
from scenarios.simulated.wireguard_over_tcp import TcpTunnelTable
from smeg.documents.endpoints import Endpoint
from smeg.model.tunnels.path_state import LOCALHOST

MAPPING_TIMEOUT = 120.0
"""Seconds without a packet after which a mapping is forgotten (nf_conntrack_udp_timeout_stream)."""
FIRST_RANDOM_PORT = 32768
"""The first port that a NAT uses if it does not keep a host's own."""
HOME_SUBNETS = 3
"""The number of distinct private subnets for hosts with their own NAT. As in real life, many of them collide."""


@dataclass(slots=True)
class Firewall:
    """A stateful firewall, which allows inbound packets only on flows that were opened from inside."""

    last_packet_at: dict[tuple[int, Endpoint], float] = field(default_factory=dict)
    """By outer port and remote endpoint: when a packet last passed."""

    def record_outbound(self, port: int, remote: Endpoint, now: float) -> None:
        self.last_packet_at[port, remote] = now

    def try_inbound(self, port: int, remote: Endpoint, now: float) -> bool:
        """Whether an inbound packet is allowed. If it is, the flow's timeout is refreshed."""
        last_packet_at = self.last_packet_at.get((port, remote), -MAPPING_TIMEOUT)  # An unknown flow counts as expired.
        if now - last_packet_at >= MAPPING_TIMEOUT:
            return False
        self.last_packet_at[port, remote] = now
        return True


@dataclass(slots=True)
class Nat(Firewall):
    """A router with NAT, and the hosts behind it."""

    outside: str = ""
    keeps_ports: bool = True
    """Whether the mapping is endpoint-independent, and preserves the port if that is free. Otherwise the NAT is
    symmetric, with another external port for each destination."""
    inside: dict[str, Site] = field(default_factory=dict)
    """The hosts behind it, by address."""
    ports: dict[tuple[str, int, Endpoint | None], int] = field(default_factory=dict)
    """Outer ports by host, inner port and, if they depend on it, destination."""
    reverse_ports: dict[int, tuple[Site, int]] = field(default_factory=dict)
    """The reverse mapping: the host and its internal port, by external port."""

    def map_port(self, site: Site, own: int, to: Endpoint) -> int:
        """The external port for a host's packet. Creates the mapping if necessary."""
        mapping = (site.name, own, None if self.keeps_ports else to)
        if mapping not in self.ports:
            can_preserve = self.keeps_ports and own not in self.reverse_ports
            free = own if can_preserve else FIRST_RANDOM_PORT + 7 * len(self.reverse_ports)
            self.ports[mapping] = free
            self.reverse_ports[free] = site, own
        return self.ports[mapping]

    def forget(self) -> None:
        """Give the NAT another public address, and drop all mappings."""
        self.outside = str(IPv4Address(self.outside) + 2**16)
        for known in (self.last_packet_at, self.ports, self.reverse_ports):
            known.clear()


@dataclass(slots=True)
class Site:
    """The position of a host in the networks: its addresses, NAT and firewall."""

    name: str
    addresses: tuple[str, ...]
    """Its own addresses, at most one of each family."""
    nat: Nat | None = None
    """The NAT for its IPv4 packets."""
    firewall: Firewall | None = None
    udp: bool = True
    recent_addresses: set[IPv6Address] = field(default_factory=set)
    """The overlay addresses in packets through the host's tunnels, since the daemon last read them."""
    unread_addresses: dict[str, set[IPv6Address]] = field(default_factory=dict)
    """By interface: those that the daemon has so far read only for its other meshes."""

    def address(self, like: str) -> str | None:
        """The host's own address of the same family as `like`."""
        wants_ipv6 = ":" in like
        for address in self.addresses:
            is_ipv6 = ":" in address
            if is_ipv6 == wants_ipv6:
                return address
        return None

    def has_common_family(self, other: Site) -> bool:
        """Whether the two have an address family in common."""
        return any(other.address(one) is not None for one in self.addresses)


def make_sites(groups: Mapping[str, Group]) -> dict[str, Site]:
    """Put the hosts of a script behind NATs and firewalls, as their groups say."""
    sites: dict[str, Site] = {}
    shared: dict[str, Nat] = {}
    for number, (name, group) in enumerate(groups.items(), 1):
        ipv4 = str(IPv4Address("10.0.0.0") + number)
        ipv6 = f"2001:db8:1::{number:x}"
        nat = None
        if group.nat:
            nat = shared.get(group.name) or Nat(outside=ipv4, keeps_ports=group.ports == "kept")
            if group.lan == "shared":
                shared[group.name] = nat
                subnet = HOME_SUBNETS + len(shared)
            else:
                subnet = number % HOME_SUBNETS
            ipv4 = f"192.168.{subnet}.{2 + len(nat.inside)}"

        # A host behind a NAT has no IPv6, unless it has nothing else.
        dual_stack = (ipv4,) if group.nat else (ipv4, ipv6)
        addresses = {"ipv4": (ipv4,), "ipv6": (ipv6,), "both": dual_stack}[group.families]
        firewall = Firewall() if group.firewall else None
        sites[name] = Site(name, addresses, nat, firewall, group.udp)
        if nat is not None:
            nat.inside[ipv4] = sites[name]
    return sites


class Internet:
    """Routes UDP packets between sites. `passes(sender, receiver)` says whether the link between two hosts is up."""

    def __init__(
        self,
        clock: Callable[[], float],
        passes: Callable[[str, str], bool],
        sites: Mapping[str, Site],
        tcp: TcpTunnelTable,
    ) -> None:
        self._clock = clock
        self._passes = passes
        self._tcp = tcp
        self.sites = sites
        self.blocked: set[frozenset[str]] = set()
        """Pairs of hosts between which UDP is blocked."""
        self.blocked_one_way: set[tuple[str, str]] = set()
        """Senders and receivers between which UDP is blocked in that direction only."""
        self.index_addresses()

    def index_addresses(self) -> None:
        """Look up all addresses again, because a host or a NAT has a new one."""
        sites = self.sites.values()
        self._sites_by_address = {
            address: site for site in sites for address in site.addresses if _is_public(site, address)
        }
        self._nats = {site.nat.outside: site.nat for site in sites if site.nat is not None}

    def send(self, name: str, port: int, to: Endpoint) -> tuple[str, int, Endpoint] | None:
        """Deliver a packet. Returns the receiving host, its port and the source after NAT, or None on a drop."""
        if to.host == LOCALHOST:
            # WireGuard over TCP: the packet goes to the local proxy of a tunnel.
            delivery = self._tcp.deliver(name, to.port)
            if delivery is None:
                return None
            receiver, _port, _source = delivery
            return delivery if self._passes(name, receiver) else None

        now = self._clock()
        site = self.sites[name]
        own = site.address(to.host)
        if own is None or not site.udp:
            return None
        source = Endpoint(own, port)

        nat = site.nat if ":" not in own else None  # Only IPv4 is translated.
        if nat is not None and to.host in nat.inside:
            return self._deliver(site, nat.inside[to.host], to.port, source)
        if nat is not None:
            source = Endpoint(nat.outside, nat.map_port(site, port, to))
            nat.record_outbound(source.port, to, now)
        if site.firewall is not None:
            site.firewall.record_outbound(port, to, now)

        other = self._sites_by_address.get(to.host)
        if other is None:
            return self._send_into_nat(site, to, source, now)
        return self._deliver(site, other, to.port, source)

    def _send_into_nat(
        self, site: Site, to: Endpoint, source: Endpoint, now: float
    ) -> tuple[str, int, Endpoint] | None:
        """Like `send`, for a destination that may be the public address of a NAT."""
        nat = self._nats.get(to.host)
        if nat is None or nat is site.nat or not nat.try_inbound(to.port, source, now):
            return None
        receiver, inner = nat.reverse_ports[to.port]
        return self._deliver(site, receiver, inner, source)

    def passes_udp(self, sender: str, receiver: str) -> bool:
        is_blocked = frozenset((sender, receiver)) in self.blocked or (sender, receiver) in self.blocked_one_way
        return self.sites[sender].udp and self.sites[receiver].udp and not is_blocked

    def _deliver(self, site: Site, other: Site, port: int, source: Endpoint) -> tuple[str, int, Endpoint] | None:
        if other is site or not self.passes_udp(site.name, other.name):
            return None
        if other.firewall is not None and not other.firewall.try_inbound(port, source, self._clock()):
            return None
        return (other.name, port, source) if self._passes(site.name, other.name) else None


def _is_public(site: Site, address: str) -> bool:
    return site.nat is None or ":" in address
