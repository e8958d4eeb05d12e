"""Decides what happens to a UDP packet between two simulated hosts: address families, NATs with mappings, firewalls.

NATs work as in Linux: a packet from outside gets in only as an answer to one that was sent to that address and port. A
NAT sends nothing back to hosts behind itself. A firewall does the same without changing addresses.
"""

from __future__ import annotations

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
"""The number of private networks for hosts with a NAT of their own. As in real life, many of them have the same one."""


@dataclass(slots=True)
class Firewall:
    """Lets in only answers."""

    last_packet_at: dict[tuple[int, Endpoint], float] = field(default_factory=dict)
    """By outer port and remote endpoint: when a packet last passed."""

    def let_out(self, port: int, remote: Endpoint, now: float) -> None:
        self.last_packet_at[port, remote] = now

    def lets_in(self, port: int, remote: Endpoint, now: float) -> bool:
        """Whether a packet gets in. If it does, the path stays open."""
        if now - self.last_packet_at.get((port, remote), -MAPPING_TIMEOUT) >= MAPPING_TIMEOUT:
            return False
        self.last_packet_at[port, remote] = now
        return True


@dataclass(slots=True)
class Nat(Firewall):
    """A router with NAT, and the hosts behind it."""

    outside: str = ""
    keeps_ports: bool = True
    """Whether a host has the same outer port for all destinations: its own port if that is free. Otherwise it has
    another outer port for each destination."""
    inside: dict[str, Site] = field(default_factory=dict)
    """The hosts behind it, by address."""
    ports: dict[tuple[str, int, Endpoint | None], int] = field(default_factory=dict)
    """Outer ports by host, inner port and, if they depend on it, destination."""
    holders: dict[int, tuple[Site, int]] = field(default_factory=dict)

    def port(self, site: Site, own: int, to: Endpoint) -> int:
        """The outer port from which a host's packets come."""
        mapping = (site.name, own, None if self.keeps_ports else to)
        if mapping not in self.ports:
            free = own if self.keeps_ports and own not in self.holders else FIRST_RANDOM_PORT + 7 * len(self.holders)
            self.ports[mapping] = free
            self.holders[free] = site, own
        return self.ports[mapping]

    def forget(self) -> None:
        """Give the NAT another address, and forget all mappings."""
        self.outside = str(IPv4Address(self.outside) + 2**16)
        for known in (self.last_packet_at, self.ports, self.holders):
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
    """The addresses in packets through its tunnels, since this was last read."""

    def address(self, like: str) -> str | None:
        """The host's own address of the same family."""
        return next((one for one in self.addresses if (":" in one) == (":" in like)), None)

    def meets(self, other: Site) -> bool:
        """Whether the two have an address family in common."""
        return any(other.address(one) is not None for one in self.addresses)


def make_sites(groups: Mapping[str, Group]) -> dict[str, Site]:
    """Put the hosts of a script behind NATs and firewalls, as their groups say."""
    sites: dict[str, Site] = {}
    shared: dict[str, Nat] = {}
    for number, (name, group) in enumerate(groups.items(), 1):
        four, six = str(IPv4Address("10.0.0.0") + number), f"2001:db8:1::{number:x}"
        nat = None
        if group.nat:
            nat = shared.get(group.name) or Nat(outside=four, keeps_ports=group.ports == "kept")
            if group.lan == "shared":
                shared[group.name] = nat
            four = f"192.168.{len(shared) + HOME_SUBNETS if group.lan == 'shared' else number % HOME_SUBNETS}.{2 + len(nat.inside)}"
        # A host behind a NAT has no IPv6, unless it has nothing else.
        addresses = {"ipv4": (four,), "ipv6": (six,), "both": (four,) if group.nat else (four, six)}[group.families]
        sites[name] = Site(name, addresses, nat, Firewall() if group.firewall else None, group.udp)
        if nat is not None:
            nat.inside[four] = sites[name]
    return sites


class Internet:
    """`passes` says whether anything at all gets from one host to another."""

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
        """The host that gets a packet, the port there, and the endpoint from which the packet seems to come. None if no
        host gets it."""
        if to.host == LOCALHOST:
            found = self._tcp.find(name, to.port)
            return found if found is not None and self._passes(name, found[0]) else None
        now, site = self._clock(), self.sites[name]
        own = site.address(to.host)
        if own is None or not site.udp:
            return None
        source, nat = Endpoint(own, port), site.nat if ":" not in own else None
        if nat is not None and to.host in nat.inside:
            return self._arrive(site, nat.inside[to.host], to.port, source)
        if nat is not None:
            source = Endpoint(nat.outside, nat.port(site, port, to))
            nat.let_out(source.port, to, now)
        if site.firewall is not None:
            site.firewall.let_out(port, to, now)
        other = self._sites_by_address.get(to.host)
        return self._enter(site, to, source, now) if other is None else self._arrive(site, other, to.port, source)

    def _enter(self, site: Site, to: Endpoint, source: Endpoint, now: float) -> tuple[str, int, Endpoint] | None:
        """Like `send`, for a packet to a NAT, if there is one at this address."""
        nat = self._nats.get(to.host)
        if nat is None or nat is site.nat or not nat.lets_in(to.port, source, now):
            return None
        holder, inner = nat.holders[to.port]
        return self._arrive(site, holder, inner, source)

    def _arrive(self, site: Site, other: Site, port: int, source: Endpoint) -> tuple[str, int, Endpoint] | None:
        if other is site or not other.udp or frozenset((site.name, other.name)) in self.blocked:
            return None
        if (site.name, other.name) in self.blocked_one_way:
            return None
        if other.firewall is not None and not other.firewall.lets_in(port, source, self._clock()):
            return None
        return (other.name, port, source) if self._passes(site.name, other.name) else None


def _is_public(site: Site, address: str) -> bool:
    return site.nat is None or ":" in address
