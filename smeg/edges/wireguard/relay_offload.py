"""Has the kernel pass on the data packets of WireGuard sessions between other members (`relay_rules.py`).

Everything that the rules do not take reaches the raw sockets of this host as usual. So if another program removes the
rules, the daemon passes the packets on itself. It writes the rules again when the next session begins, after two
minutes at most.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import closing, suppress
from functools import cache, cached_property
from ipaddress import ip_address

from smeg.documents.endpoints import Endpoint
from smeg.edges.firewalls.nftables import has_table, removal_script
from smeg.edges.netlink.host_watch import filter_generation
from smeg.edges.system.commands import run
from smeg.edges.system.interfaces import MESH_PREFIX
from smeg.edges.underlay.addresses import source_address
from smeg.edges.wireguard import relay_rules
from smeg.edges.wireguard.gro import may_coalesce, wireguard_uses_udp_gro
from smeg.edges.wireguard.relay_rules import EMPTY_RULESET, Route, Ruleset
from smeg.edges.wireguard.rtnetlink import Link, RouteSocket
from smeg.errors import LocalError, Problem
from smeg.model.tunnels.path_state import LOCALHOST
from smeg.problems.host import SLOW_RELAY
from smeg.problems.nftables import nft_remedy
from smeg.relaying.table import Flow

_SESSION_IN_KEYS = (1, 0, 6)
"""The oldest nftables that is known to take raw bytes of a packet as part of a key. Some older ones crash on that."""
_SLOW = "this host relays in userspace, which is slower than in the kernel"
_LOOPBACK = 1
"""The index of the link `lo`."""


class RelayOffload:
    """The nftables table for one port. One thread at a time may use it."""

    def __init__(self, port: int) -> None:
        """`port`: WireGuard's UDP port on this host."""
        self._port = port
        self._table = f"smeg-relay-{port}"
        self._removal = removal_script("netdev", self._table)
        self._written: Ruleset | None = None
        """The rules in the kernel. None if they are unknown: an earlier daemon may have left some."""
        self._generation = 0
        """The generation number of nftables' rules after the last change."""
        self.problem: Problem | None = None
        """Why the kernel took none of the flows in the last call of `set`."""

    def set(self, flows: Collection[Flow]) -> frozenset[Flow]:
        """Have the kernel pass on exactly these flows. Returns those that it does pass on; the caller passes on the
        packets of all others itself.

        Some packets of these flows still reach the caller, who has to pass them on, too: fragments, packets that are
        too large for the next link, those that may be joined with others, and those that come by an unexpected link.
        """
        self.problem = None
        try:
            with closing(RouteSocket()) as ip:
                routes, links = _routes(flows, ip)
        except LocalError as error:
            self.problem = SLOW_RELAY.caused_by(error.problem, _SLOW) if flows else None
            routes, links = {}, set()
        if not routes:
            self.close()
            return frozenset()
        joining = {link: link.index != _LOOPBACK and may_coalesce(link.name, self._wants_joined) for link in links}
        wanted = relay_rules.build_ruleset(self._port, routes, joining)
        if refusal := self._write(relay_rules.by_sender(wanted) if self._nft_is_old else wanted):
            self.problem = SLOW_RELAY.problem(f"{_SLOW}: {refusal}", nft_remedy(refusal))
            self._written = None
            self.close()
            return frozenset()
        return frozenset(routes)

    def _write(self, wanted: Ruleset) -> str:
        """Change what differs, or else write the whole table. Returns the error if that failed."""
        before = filter_generation()
        present = self._written if before == self._generation else None
        if wanted == present:
            return ""
        changed = (
            present is not None
            and present.links == wanted.links
            and run(["nft", "-f", "-"], relay_rules.changes_text(self._table, present, wanted)).worked
        )
        self._written = wanted
        # If another program has changed rules at the same time, the next call writes the whole table.
        self._generation = before + 1
        if changed:
            return ""
        return run(["nft", "-f", "-"], self._removal + relay_rules.table_text(self._table, self._port, wanted)).error

    @cached_property
    def _nft_is_old(self) -> bool:
        """Also true if the version is unknown, because the rules for old versions work with all."""
        found = re.search(r"v(\d+)\.(\d+)\.(\d+)", run(["nft", "--version"]).output)
        return found is None or tuple(map(int, found.groups())) < _SESSION_IN_KEYS

    @cached_property
    def _wants_joined(self) -> bool:
        """Asked once, because a new interface gets a new `RelayOffload`."""
        return wireguard_uses_udp_gro()

    def offloaded_flows(self) -> frozenset[Flow]:
        """The flows in the rules that an earlier daemon has left."""
        if not has_table("netdev", self._table):
            return frozenset()
        listed = run(["nft", "list", "table", "netdev", self._table])
        return relay_rules.listed_flows(listed.output) if listed.worked else frozenset()

    def close(self) -> None:
        """Remove all rules."""
        if self._written != EMPTY_RULESET:
            run(["nft", "-f", "-"], self._removal)
            self._written = EMPTY_RULESET


def _routes(flows: Collection[Flow], ip: RouteSocket) -> tuple[dict[Flow, Route], set[Link]]:
    """The flows that the kernel can pass on, each with its way onward, and the links by which they arrive."""
    link_at = cache(ip.link_at)
    local_for = {flow.to: flow.local for flow in flows}

    @cache
    def route_to(to: Endpoint) -> Route | None:
        """None if WireGuard's packets do not leave this host directly, for example if the route leads into a mesh."""
        with suppress(LocalError, ValueError):
            local = source_address(to, local_for[to]) if local_for.get(to) else None
            if (hop := ip.next_hop(ip_address(to.host), local)) and (source := local or source_address(to)):
                link = link_at(hop.index)
                # A name that is not text cannot be written into a rule.
                if link.name != "lo" and not link.name.startswith(MESH_PREFIX) and link.name.isprintable():
                    return Route(link, hop.neighbour, source, min(hop.mtu or link.mtu, link.mtu))
        return None

    routes: dict[Flow, Route] = {}
    links: set[Link] = set()
    for flow in flows:
        # `LOCALHOST` stands for gossip connections.
        is_local = flow.source.host == LOCALHOST
        back, onward = None if is_local else route_to(flow.source), route_to(flow.to)
        if (is_local or back) and onward and (":" in flow.source.host) == (":" in flow.to.host):
            links.add(back.link if back else link_at(_LOOPBACK))
            routes[flow] = onward
    return routes, links
