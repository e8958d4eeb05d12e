"""Detects that a subnet router is cut off from its LAN while its link stays up. Such a subnet becomes a last resort.

nftables remembers the destinations to which the host has just forwarded packets. While a subnet has any, the router
probes its neighbours by ARP or neighbour discovery: the link's gateway, the site's other routers, and a few of the
destinations. One answer is enough, so a host that is switched off changes nothing. The kernel's neighbour table would
take up to a minute to notice the same. Only the last neighbour that answered is probed, and all after a miss.

Silence counts only if an answer is expected: from a gateway, from another router, or from a host that has answered.

A mark outlasts a restart for a while (`inherited_marks`). It keeps the traffic away, so the addresses that its reason
names take the place of the destinations.
"""

from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from ipaddress import IPv6Network
from typing import Protocol

from msgspec import Struct

from actors.host.layout import Layout
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import mapped
from smeg.model.host_setup.kernel_routing import Address, Network
from smeg.model.host_setup.nft_text import FAMILIES, MESHES, Chains, only_ipv
from smeg.model.routes.probing import PROBE_INTERVAL, HealthCheck
from smeg.model.routes.withheld_offers import Withheld, read_silent_neighbours, silence_text
from smeg.problems.routes import LAN_SILENT, SUBNET_HOSTS_SILENT
from smeg.util.schedule import Schedule

ANSWER_TIMEOUT = 1.0
"""Seconds from the start of a round of probes to its verdict. A later answer counts for the next round."""
LAST_ANSWER_TIMEOUT = 0.5
"""Seconds that the last probe of a long round still gets."""
PROBE_GAP = 0.1
"""Seconds between any two probes. With ARP inspection, a switch shuts down a port that sends more than 15 a second."""
SILENT_ROUNDS = 3
"""The unanswered rounds that mark a subnet, which take 5 s. They are counted, so a paused daemon marks nothing."""
BUSY_SECONDS = 10
"""How long nftables remembers a destination. So a single packet is enough for a verdict."""
MAX_TARGETS = 3
"""The most targets of each kind in a subnet: gateways, routers, recent destinations, and those that have answered."""
FORWARDED_SETS = {4: "forwarded4", 6: "forwarded6"}
_AFTER_ALL_FIREWALLS = 2**31 - 1  # Also after 1:1 NAT, so the addresses are the real ones.


def remembering_chains() -> Chains:
    """The chain that fills `FORWARDED_SETS`. The set `@offered` has the subnets for which this host is the router."""
    to_subnet = f"iifname {MESHES} oifname != {MESHES} daddr @offered"
    rules = [
        f"{only_ipv(family)} {to_subnet} update @{name} {{ {FAMILIES[family]} daddr timeout {BUSY_SECONDS}s }}"
        for family, name in FORWARDED_SETS.items()
    ]
    yield "remember_forwarded", f"filter hook forward priority {_AFTER_ALL_FIREWALLS}", rules


class Neighbour(Struct, frozen=True):
    interface: str
    address: Address


class Lan(Protocol):
    """The host's networks, as `actors/host/edges/neighbour_probes.py` reaches them. No method raises."""

    def forwarded(self, family: int) -> Sequence[Address]:
        """The addresses in this host's subnets to which it has forwarded packets in the last `BUSY_SECONDS`."""

    def next_hop(self, address: Address) -> Neighbour | None:
        """The neighbour that gets the packets for an address. None if there is none, or its link has no ARP."""

    def probe(self, neighbour: Neighbour) -> bool:
        """Send one probe, and return whether that was possible."""

    def take_answers(self) -> Collection[Neighbour]:
        """The neighbours that have answered since the last call."""

    def close(self) -> None:
        """Stop listening for answers until the next probe."""


class _Round(Struct, frozen=True):
    """The neighbours whose answers count for one subnet at one time."""

    routers: tuple[Neighbour, ...]
    """The gateways, and the site's other subnet routers."""
    hosts: tuple[Neighbour, ...]

    @property
    def targets(self) -> tuple[Neighbour, ...]:
        return tuple(dict.fromkeys((*self.routers, *self.hosts)))


class _Subnet:
    """The health check of one subnet: whom to probe, and whether it is *marked* as cut off."""

    def __init__(self) -> None:
        self._health = _healthy()
        self._recent: Sequence[Address] = ()
        self._known_hosts: list[Address] = []
        """The destinations that have answered, the latest first."""
        self._turn = 0
        self._responder: Neighbour | None = None
        """A neighbour that has answered in the last round."""
        self.silent: _Round | None = None
        """The round that has marked the subnet; None while it is not marked."""

    def destinations(self, forwarded: Sequence[Address]) -> list[Address]:
        """The destinations to probe now. A marked subnet loses its traffic, but has to see the LAN come back."""
        if forwarded:
            # They take turns, because the first few may be unused addresses.
            self._turn = (self._turn + MAX_TARGETS) % len(forwarded)
            rotated = [*forwarded[self._turn :], *forwarded[: self._turn]]
            self._recent = rotated[:MAX_TARGETS]
        elif self.silent is None:
            return []
        return list(dict.fromkeys((*self._known_hosts, *self._recent)))

    def to_probe(self, planned: _Round) -> Sequence[Neighbour]:
        return [self._responder] if self._responder in planned.targets else planned.targets

    def record(self, probed: _Round, answers: Collection[Neighbour], now: float) -> None:
        self._responder = next((each for each in probed.targets if each in answers), None)
        is_answered = self._responder is not None
        is_answer_expected = probed.routers or any(each.address in self._known_hosts for each in probed.hosts)
        if not is_answered and not is_answer_expected:
            self.reset()
            return

        self.remember_hosts(each.address for each in probed.hosts if each in answers)
        has_changed = self._health.record(is_answered, now)
        if has_changed:
            self.silent = None if self._health.reached else probed

    def reset(self) -> None:
        self._health = _healthy()
        self._responder = self.silent = None

    def remember_hosts(self, hosts: Iterable[Address]) -> None:
        self._known_hosts = list(dict.fromkeys((*hosts, *self._known_hosts)))[:MAX_TARGETS]

    def note_cannot_probe(self) -> None:
        """Forget the known hosts, too. One that can no longer be probed would exempt the subnet for good."""
        self.reset()
        self._known_hosts = []


class LanMonitor:
    """Probes the LANs of the subnets that this host routes. Times are monotonic seconds."""

    def __init__(self, lan: Lan) -> None:
        self._lan = lan
        self._subnets: dict[Network, _Subnet] = {}
        self._gateways: list[Neighbour] = []
        self.own_addresses: Mapping[IPv6Network, Address] = {}
        """This host's address on the LAN of each subnet, for the other routers to probe. IPv4 keys are IPv4-mapped."""
        self.site_routers: dict[str, Mapping[IPv6Network, Sequence[Address]]] = {}
        """By mesh, the `own_addresses` of the other live routers of these subnets."""
        self.inherited_marks: dict[str, Withheld] = {}
        """By mesh, the `impairments` from before the restart, for as long as they are published without new probes."""
        self._rounds: dict[Network, _Round] = {}
        self._round_at = 0.0
        self._unsent: deque[Neighbour] = deque()
        self._send_at = 0.0
        self._verdict_at: float | None = None

    def set_layout(self, layout: Layout) -> None:
        self._subnets = {each: self._subnets.get(each) or _Subnet() for each in layout.routed_subnets}
        defaults = (route for route in layout.facts.routes if not route.prefix.prefixlen)
        self._gateways = [Neighbour(route.interface, route.gateway) for route in defaults if route.gateway is not None]

        addresses = [address for link in layout.facts.links for address in link.addresses]
        own_addresses = {}
        for network in self._subnets:
            on_lan = [each.ip for each in addresses if _overlap(each.network, network)]
            if on_lan:
                own_addresses[_as_offer(network)] = on_lan[0]
        self.own_addresses = own_addresses

        if not self._subnets:
            self._rounds = {}
            self._unsent.clear()
            self._verdict_at = None
            self._lan.close()

    def act(self, schedule: Schedule) -> None:
        now = schedule.now
        if not self._unsent and schedule.is_due(self._verdict_at):
            self._end_rounds(now)
        if self._subnets and self._verdict_at is None and schedule.is_due(self._round_at):
            self._round_at = now + PROBE_INTERVAL
            self._begin_rounds()
            self._verdict_at = now + ANSWER_TIMEOUT if self._rounds else None
        if self._unsent and self._verdict_at is not None and schedule.is_due(self._send_at):
            self._send_at = now + PROBE_GAP
            self._verdict_at = max(self._verdict_at, now + LAST_ANSWER_TIMEOUT)
            self._probe(self._unsent.popleft())

    def impairments(self) -> dict[IPv6Network, str]:
        """The reason for each marked subnet, as a clause in which "it" is this node. IPv4 subnets are IPv4-mapped."""
        return {_as_offer(network): f"it has got {_describe(silent)}" for network, silent in self._marked()}

    def problems(self) -> Iterator[Problem]:
        for network, silent in self._marked():
            kind = LAN_SILENT if silent.routers else SUBNET_HOSTS_SILENT
            message = f"this host has got {_describe(silent)}, so it is only a last resort for {network}"
            yield kind.problem(message, interface=silent.targets[0].interface)

    def _marked(self) -> Iterator[tuple[Network, _Round]]:
        return ((network, subnet.silent) for network, subnet in self._subnets.items() if subnet.silent is not None)

    def _begin_rounds(self) -> None:
        families = {network.version for network in self._subnets}
        forwarded = {family: self._lan.forwarded(family) for family in families}
        targets: list[Neighbour] = []
        for network, subnet in self._subnets.items():
            in_use = [each for each in forwarded[network.version] if each in network]
            candidates = in_use or self._resume_probing(network, subnet)
            destinations = subnet.destinations(candidates)
            planned = self._plan_round(network, destinations)
            if planned.targets:
                self._rounds[network] = planned
                targets += subnet.to_probe(planned)
            elif destinations:
                subnet.note_cannot_probe()
            else:
                subnet.reset()

        self._unsent = deque(dict.fromkeys(targets))  # Subnets on one link share their gateway and routers.
        if not self._rounds:
            self._lan.close()

    def _probe(self, target: Neighbour) -> None:
        if self._lan.probe(target):
            return
        for network, subnet in self._subnets.items():
            if network in self._rounds and target in self._rounds[network].targets:
                del self._rounds[network]
                subnet.note_cannot_probe()

    def _resume_probing(self, network: Network, subnet: _Subnet) -> list[Address]:
        """Expect answers from the hosts that an inherited mark names. Returns the destinations; none without a mark."""
        for marks in self.inherited_marks.values():
            if reason := marks.get(_as_offer(network)):
                hosts = [each for each in read_silent_neighbours(reason) if each in network]
                subnet.remember_hosts(hosts)
                # Behind a gateway the mark names only that gateway, and any address of the subnet leads to it.
                return hosts or [network[network.num_addresses // 2]]
        return []

    def _plan_round(self, network: Network, destinations: Iterable[Address]) -> _Round:
        """The neighbours to probe. None at all if a destination cannot be probed, because that one may well work."""
        hosts = []
        gateways = []
        for destination in destinations:
            next_hop = self._lan.next_hop(destination)
            if next_hop is None:
                return _Round((), ())
            if next_hop.address == destination:
                hosts.append(next_hop)
            else:
                gateways.append(next_hop)

        # Behind a gateway only that gateway counts, because the rest of its link says nothing about the subnet.
        links = {each.interface for each in hosts}
        for gateway in self._gateways:
            if gateway.interface in links and gateway.address.version == network.version:
                gateways.append(gateway)
        routers = self._other_routers(network, links) if links else []
        return _Round(routers=(*_distinct_few(gateways), *_distinct_few(routers)), hosts=tuple(hosts))

    def _other_routers(self, network: Network, links: Collection[str]) -> Iterator[Neighbour]:
        """The site's other routers that are neighbours on these links."""
        for by_subnet in self.site_routers.values():
            for address in by_subnet.get(_as_offer(network), ()):
                next_hop = self._lan.next_hop(address)
                if next_hop is not None and next_hop.address == address and next_hop.interface in links:
                    yield next_hop

    def _end_rounds(self, now: float) -> None:
        answers = self._lan.take_answers()
        for network, probed in self._rounds.items():
            if network in self._subnets:
                self._subnets[network].record(probed, answers, now)
        self._rounds = {}
        self._verdict_at = None


def _healthy() -> HealthCheck:
    return HealthCheck(SILENT_ROUNDS, reached=True)


def _distinct_few(neighbours: Iterable[Neighbour]) -> list[Neighbour]:
    return list(dict.fromkeys(neighbours))[:MAX_TARGETS]


def _as_offer(network: Network) -> IPv6Network:
    return network if isinstance(network, IPv6Network) else mapped(network)


def _overlap(one: Network, other: Network) -> bool:
    return one.network_address in other or other.network_address in one


def _describe(silent: _Round) -> str:
    return silence_text([each.interface for each in silent.targets], [each.address for each in silent.targets])
