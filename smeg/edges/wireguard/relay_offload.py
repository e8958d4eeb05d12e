"""Offloads the relaying of WireGuard data packets between other members to nftables (`relay_rules.py`).

Packets that no rule forwards reach the daemon's raw sockets, and are relayed in userspace. That also covers a table
deleted by another process. The table is restored when the next session starts, within two minutes.

A *proxy* is a local UDP endpoint on loopback through which WireGuard reaches a member over TCP. A relayed flow may come
from one, or lead to one.
"""

import re
from collections.abc import Collection
from contextlib import closing
from functools import cache, cached_property
from ipaddress import ip_address

from smeg.documents.endpoints import Endpoint
from smeg.edges.firewalls.nftables import nft_error, removal_script
from smeg.edges.netlink.host_watch import nftables_generation
from smeg.edges.netlink.nftables_objects import has_table
from smeg.edges.system.commands import run
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.system.sysctls import read_kernel_file
from smeg.edges.underlay.addresses import source_address
from smeg.edges.wireguard import relay_rules
from smeg.edges.wireguard.gro import may_coalesce, wireguard_uses_udp_gro
from smeg.edges.wireguard.relay_rules import EMPTY_RULESET, LOOPBACK_INDEX, Route, Ruleset
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.edges.wireguard.splitter import Splitter, SplitterLinks, remove_splitter
from smeg.errors import LocalError, Problem
from smeg.model.tunnels.flow import Flow
from smeg.model.tunnels.path_state import LOCALHOST, LOOPBACK_SYSCTLS
from smeg.problems.host import SLOW_RELAY
from smeg.problems.nftables import NftError, nft_remedy

_MIN_NFT_FOR_RAW_KEYS = (1, 0, 6)
"""The oldest nft known to accept raw payload expressions in map keys. Some older ones crash on them."""
_SLOW_MESSAGE = "this host relays in userspace, which is slower than in the kernel"
_UNSPLIT_MESSAGE = "this host relays some packets in userspace, because the kernel cannot split GRO batches"


class RelayOffload:
    """Manages the nftables table for WireGuard's UDP port `port`. Not thread-safe."""

    def __init__(self, port: int, splitter: Splitter | None = None) -> None:
        self._port = port
        self._splitter = splitter
        self._table = f"smeg-relay-{port}"
        self._removal = removal_script("netdev", self._table)
        self._written: Ruleset | None = None
        """The rules in the kernel. None if they are unknown: an earlier daemon may have left some."""
        self._generation = 0
        """The expected nftables ruleset generation after the last write."""
        self.problem: Problem | None = None
        """Why the last `set` offloaded nothing, or had to do without the splitter."""

    def set(self, flows: Collection[Flow]) -> frozenset[Flow]:
        """Replace the offloaded flows. Returns those that the kernel now forwards; the caller must relay the others.

        The caller still receives, and must relay, some packets of offloaded flows: fragments, packets above the next
        link's MTU, GRO batches that cannot be split, and packets that arrive on an unexpected link.
        """
        self.problem = None
        try:
            with closing(RouteSocket()) as ip:
                routes, ingress_links = _routes(flows, ip)
        except LocalError as error:
            self.problem = SLOW_RELAY.caused_by(error.problem, _SLOW_MESSAGE) if flows else None
            routes = {}
            ingress_links = set()
        if not routes:
            self.close()
            return frozenset()

        uses_gro = {link: self._uses_gro(link) for link in ingress_links}
        splitter = self._set_up_splitter() if any(uses_gro.values()) else None
        wanted = relay_rules.build_ruleset(self._port, routes, uses_gro, splitter)
        if self._nft_is_old:
            wanted = relay_rules.for_old_nft(wanted)

        if failure := self._write(wanted):
            self.problem = SLOW_RELAY.problem(f"{_SLOW_MESSAGE}: {failure}", nft_remedy(failure))
            self._written = None
            self.close()
            return frozenset()
        return frozenset(routes)

    def _uses_gro(self, link: Link) -> bool:
        """Whether GRO (generic receive offload) may coalesce the packets that arrive on this link."""
        if link.index == LOOPBACK_INDEX:
            return False
        return may_coalesce(link.name, self._socket_uses_gro)

    def _set_up_splitter(self) -> SplitterLinks | None:
        try:
            return self._splitter.set_up() if self._splitter else None
        except LocalError as error:
            self.problem = SLOW_RELAY.caused_by(error.problem, _UNSPLIT_MESSAGE)
            return None

    def _write(self, wanted: Ruleset) -> NftError | None:
        """Update the table incrementally if possible, or else replace it."""
        generation = nftables_generation()
        present = self._written if generation == self._generation else None
        if wanted == present:
            return None
        self._written = wanted
        # If another process changes nftables meanwhile, the generation differs, and the next call rewrites the table.
        self._generation = generation + 1

        if present is not None and present.links == wanted.links:
            update = run(["nft", "-f", "-"], relay_rules.changes_text(self._table, present, wanted))
            if update.worked:
                return None
        replacement = self._removal + relay_rules.table_text(self._table, self._port, wanted)
        return nft_error(run(["nft", "-f", "-"], replacement))

    @cached_property
    def _nft_is_old(self) -> bool:
        """Also true if the version is unknown, because the rules for old versions work with all."""
        version = re.search(r"v(\d+)\.(\d+)\.(\d+)", run(["nft", "--version"]).output)
        return version is None or tuple(map(int, version.groups())) < _MIN_NFT_FOR_RAW_KEYS

    @cached_property
    def _socket_uses_gro(self) -> bool:
        """Cached, because a new interface gets a new `RelayOffload`."""
        return wireguard_uses_udp_gro()

    def offloaded_flows(self) -> frozenset[Flow]:
        """The flows in the rules that an earlier daemon has left."""
        if not has_table("netdev", self._table):
            return frozenset()
        listed = run(["nft", "list", "table", "netdev", self._table])
        return relay_rules.listed_flows(listed.output) if listed.worked else frozenset()

    def close(self) -> None:
        """Remove all rules, and the splitter. After a failure, the next call tries again."""
        if self._written != EMPTY_RULESET:
            run(["nft", "-f", "-"], self._removal)
            is_removed = not has_table("netdev", self._table) and remove_splitter(self._port)
            self._written = EMPTY_RULESET if is_removed else None


def loopback_accepts_relayed() -> bool:
    """Whether the kernel would deliver the packets that a rule forwards to a proxy."""
    try:
        return all(read_kernel_file(f"/proc/sys/net/{name}") == "1" for name in LOOPBACK_SYSCTLS)
    except OSError:  # Descriptors or memory are short. Relaying in the daemon works whatever the values are.
        return False


def _routes(flows: Collection[Flow], ip: RouteSocket) -> tuple[dict[Flow, Route], set[Link]]:
    """The egress route of each flow that can be offloaded, and the set of their ingress links."""
    lookup = _RouteLookup(flows, ip)
    routes: dict[Flow, Route] = {}
    ingress_links: set[Link] = set()
    for flow in flows:
        route = lookup.route_to_proxy() if flow.is_to_proxy else lookup.route_to(flow.to)
        changes_ip_version = (":" in flow.source.host) != (":" in flow.to.host)
        if route is None or changes_ip_version:
            continue

        ingress_link = lookup.ingress_link(flow.source)
        if ingress_link is not None:
            routes[flow] = route
            ingress_links.add(ingress_link)
    return routes, ingress_links


class _RouteLookup:
    """Asks the kernel for the routes and links of one set of flows. Each route and link is looked up only once."""

    def __init__(self, flows: Collection[Flow], ip: RouteSocket) -> None:
        self._ip = ip
        self._link_at = cache(ip.link_at)
        self._local_addresses = {flow.to: flow.local for flow in flows}
        """By destination, the address of this host from which to send. If it is empty, the kernel chooses."""
        self._routes: dict[Endpoint, Route | None] = {}

    def ingress_link(self, sender: Endpoint) -> Link | None:
        """The link on which a sender's packets are expected. This assumes symmetric routing: it is the link of the
        route back to the sender. Packets that arrive on an unexpected link are relayed by the daemon."""
        is_proxy = sender.host == LOCALHOST
        if is_proxy:
            return self._link_at(LOOPBACK_INDEX)
        route_back = self.route_to(sender)
        return route_back.link if route_back else None

    def route_to_proxy(self) -> Route:
        link = self._link_at(LOOPBACK_INDEX)
        return Route(link, neighbour=ip_address(LOCALHOST), source=ip_address(LOCALHOST), mtu=link.mtu)

    def route_to(self, to: Endpoint) -> Route | None:
        """None if WireGuard's packets do not leave this host directly, for example if the route leads into a mesh."""
        if to not in self._routes:
            self._routes[to] = self._find_route(to)
        return self._routes[to]

    def _find_route(self, to: Endpoint) -> Route | None:
        wanted_local = self._local_addresses.get(to)
        try:
            local = source_address(to, wanted_local) if wanted_local else None
            hop = self._ip.next_hop(ip_address(to.host), local)
            source = local or source_address(to)
            if hop is None or source is None:
                return None
            link = self._link_at(hop.index)
        except LocalError, ValueError:  # There is no route, or `to` is not a literal address.
            return None

        is_underlay = link.name != "lo" and not link.name.startswith(MESH_PREFIX)
        if not is_underlay or not link.name.isprintable():  # A rule cannot contain an unprintable name.
            return None
        mtu = min(hop.mtu, link.mtu) if hop.mtu else link.mtu
        return Route(link, hop.neighbour, source, mtu)
