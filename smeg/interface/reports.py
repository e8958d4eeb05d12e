"""Tells the Paths actor what the polls of WireGuard have shown: which tunnels are used, and which do not answer.

A tunnel that does not answer is *silent*. The Paths actor negotiates another path for it.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from collections.abc import Set as AbstractSet
from itertools import islice

from smeg import messages as m
from smeg.core import Message
from smeg.documents.endpoints import Endpoint, is_private
from smeg.documents.keys import NodeKey
from smeg.interface.drift import roamed_relays
from smeg.interface.interface_planner import InterfacePlanner
from smeg.model.tunnels.interface import PeerStats, WgPeer
from smeg.model.tunnels.path_state import LOCALHOST, is_by_tcp
from smeg.paths.evidence.endpoint_search import EndpointSearches
from smeg.replacing import replace

RETRIES_BEFORE_REPORT = 3
"""Failed handshakes through a relay before they are reported. The first ones often fail because they cross."""
MAX_DETAILED = 16
"""If more members than this are silent, not every endpoint that is tried is reported."""
MAX_UDP_SAMPLES = 32
"""The most working tunnels that are examined for `UdpReach`."""


class TunnelReports:
    """`own_endpoints` gives the endpoints of the interface on the networks of this host."""

    def __init__(
        self, planner: InterfacePlanner, searches: EndpointSearches, own_endpoints: Callable[[], tuple[Endpoint, ...]]
    ) -> None:
        self._planner = planner
        self._endpoints = planner.endpoints
        self._searches = searches
        self._own_endpoints = own_endpoints
        self.last_report = m.TunnelsPolled(planner.view.mesh, {})
        self.has_reported_traffic = False

    def evaluate(
        self,
        stats: Mapping[bytes, PeerStats],
        planned: Mapping[bytes, WgPeer],
        proven: AbstractSet[NodeKey],
        now: float,
    ) -> m.TunnelsPolled:
        """Build the report. Also pins the endpoint of members that now send over TCP. `proven` answered a probe."""
        planner, view, last = self._planner, self._planner.view, self.last_report
        silent = self._endpoints.silences(self._searches.silent, planner.relayed, view)
        # A tunnel that uses a relay answers. Only the probes show whether it would without the relay.
        for key in ({*view.agreed_hops, *view.silent_peers} - proven) & planner.relayed.keys():
            tunnel = stats.get(view.members[key].certified.wireguard)
            tcp_endpoint = Endpoint(LOCALHOST, planner.tcp.accepted.get(key, 0))
            if tunnel is not None and tunnel.endpoint == tcp_endpoint:
                # The member has begun to send over TCP, which needs no relay.
                self._endpoints.pin(view.members[key], tcp_endpoint)
            else:
                silent[key] = last.silent.get(key) or m.Silence(now, ())
        without_relay = planner.wireguard_keys(view.direct_candidates.keys() - planner.relayed.keys())
        with_handshake = {key for key, wg in without_relay.items() if wg in stats and stats[wg].age is not None}
        return replace(
            last,
            silent=silent,
            direct_works=frozenset(with_handshake | (proven & view.direct_candidates.keys())),
            silent_through_relay=self._silent_through_relay(),
            roamed_relays=roamed_relays(view, set(planner.relayed.values()), stats, planned),
            udp_reach=udp_reach(stats, planned, self._searches.silent),
        )

    def publish(self, report: m.TunnelsPolled) -> list[Message]:
        """The report, if it differs enough from the last one."""
        last, silent = self.last_report, report.silent
        if replace(report, silent=last.silent) == last and not _has_silence_changed(silent, last.silent):
            return []
        self.last_report = replace(report, own_endpoints=self._own_endpoints() if silent else ())
        return [self.last_report]

    def _silent_through_relay(self) -> frozenset[NodeKey]:
        failing = {key for key, search in self._searches.pending.items() if search.retries >= RETRIES_BEFORE_REPORT}
        members = map(self._planner.view.members.with_wireguard, failing)
        return frozenset(member.key for member in members if member is not None and member.key in self._planner.relayed)

    def publish_traffic(self, active: frozenset[NodeKey]) -> list[Message]:
        """Report the members with which this host exchanges packets, if this node may need agreements with them."""
        view = self._planner.view
        negotiates = self._planner.view.is_client or view.direct_candidates or view.agreed_hops
        if not negotiates or (not active and self.has_reported_traffic):
            return []
        self.has_reported_traffic = True
        return [m.TunnelsUsed(view.mesh, active, self._own_endpoints())]


def _has_silence_changed(silent: Mapping[NodeKey, m.Silence], before: Mapping[NodeKey, m.Silence]) -> bool:
    """Whether the silent tunnels have changed enough for another report."""
    if silent.keys() != before.keys():
        return True
    return len(silent) <= MAX_DETAILED and any(silent[key].tried != before[key].tried for key in silent)


def udp_reach(
    stats: Mapping[bytes, PeerStats], planned: Mapping[bytes, WgPeer], silent: Container[bytes]
) -> m.UdpReach:
    """Whether any working tunnel over UDP leads to the internet, or all of them only to private addresses."""
    working = (
        tunnel.endpoint
        for key, tunnel in stats.items()
        if tunnel.age is not None and tunnel.endpoint is not None and not is_by_tcp(tunnel.endpoint)
        if key not in silent and key in planned and not is_by_tcp(planned[key].endpoint)
    )
    reach = m.UdpReach.NONE
    for endpoint in islice(working, MAX_UDP_SAMPLES):
        if not is_private(endpoint.host):
            return m.UdpReach.INTERNET
        reach = m.UdpReach.PRIVATE
    return reach
