"""Sends the handshake initiations by which `UdpTests` checks whether UDP works, and evaluates the responses."""

from collections.abc import Iterable, Mapping

from actors.wireguard_device.interface import Interface
from actors.wireguard_device.interface_planner import InterfacePlanner
from actors.wireguard_device.probing.udp_tests import UdpTests
from actors.wireguard_device.shared_port import SharedPort
from actors.wireguard_device.underlay import Underlay
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.path_state import is_by_tcp
from smeg.paths.endpoint_search import EndpointSearches


class UdpTester:
    """After each poll of WireGuard, pass the result of `take_own_responses` to `evaluate`, and then call `send_due`.

    `planner` computes the interface's desired (`planned`) peers from its `view` of the mesh. `port` is WireGuard's own
    UDP port. `searches` tries other endpoints for tunnels that do not answer (are *silent*)."""

    def __init__(
        self,
        tests: UdpTests,
        interface: Interface,
        planner: InterfacePlanner,
        underlay: Underlay,
        port: SharedPort,
        searches: EndpointSearches,
    ) -> None:
        self._tests = tests
        self._interface = interface
        self._planner = planner
        self._underlay = underlay
        self._port = port
        self._searches = searches

    def send_due(self, stats: Mapping[bytes, PeerStats], now: float) -> None:
        """Send the test packets that are due, and the keepalives that follow them."""
        view = self._planner.view
        due = self._tests.take_due(view, self._suspected(now), self._searches.silent.keys(), stats, now)
        for key, packet in due.items():
            self.send_test(key, packet, None, now)
        self._interface.send_keepalives(self._tests.take_follow_ups(view, self._interface.planned, stats, now))

    def _suspected(self, now: float) -> set[bytes]:
        """The tunnels whose replies are overdue. A relay that still forwards is left out: its replies may only wait
        behind this host's upload, and so would those to a test."""
        searches = self._searches
        unconfirmed = (key for key, search in searches.pending.items() if search.unconfirmed)
        return {key for key in unconfirmed if not searches.is_forwarding(key, now)}

    def send_test(self, key: NodeKey, packet: bytes, used: Endpoint | None, now: float) -> bool:
        """Send a test packet to a member's published endpoints, and to the one that its tunnel has `used`. Returns
        False if there is no endpoint in an address family that this host has.

        The member's WireGuard roams to the packet's source. So WireGuard's port sends it if possible, or a relay would
        drop this node's packets for a moment. A tunnel on TCP is tested from another port, so that it stays on TCP.
        """
        member = self._planner.view.members[key]
        # For a tunnel over TCP, nothing else would notice that the member's host name has a new address.
        self._underlay.resolve_again(member.record.wireguard, now)
        endpoints = self._planner.endpoints.resolved_published(member, now)
        if used is not None and used not in endpoints and not is_by_tcp(used):
            endpoints = (*endpoints, used)

        if key in self._planner.view.by_tcp or not self._port.is_usable:
            self._underlay.send_from_other_port(packet, endpoints)
        else:
            for endpoint in endpoints:
                self._port.send(packet, endpoint)
        self._tests.sent_to(key, now)
        return bool(set(endpoints) - self.in_missing_family(endpoints))

    def in_missing_family(self, endpoints: Iterable[Endpoint]) -> set[Endpoint]:
        """The endpoints among these in whose family this host has no address. Empty if none of its own is known."""
        families = {_is_ipv6(own) for own in self._underlay.own_endpoints(self._planner.view.listen_port)}
        if not families:
            return set()
        return {at for at in endpoints if not is_by_tcp(at) and _is_ipv6(at) not in families}

    def take_own_responses(self) -> list[tuple[Endpoint, bytes]]:
        """The answers to any test packets since the last call, with their sources."""
        return [*self._underlay.take_other_port_replies(), *self._port.take_own_responses()]

    def evaluate(self, stats: Mapping[bytes, PeerStats], answers: list[tuple[Endpoint, bytes]], now: float) -> None:
        """Make each member use (`pin`) the endpoint that has answered. If UDP is blocked, all tunnels are silent."""
        view = self._planner.view
        was_blocked = self._tests.udp_blocked
        udp_sources = {source for source, _ in answers if not is_by_tcp(source)}
        self._note_handshakes(stats, udp_sources, now)

        for endpoint, packet in answers:
            key = self._tests.receive(packet, now)
            if key is None or key not in view.members:
                continue
            member = view.members[key]
            self._planner.endpoints.pin(member, endpoint)
            if key not in view.by_tcp:
                self._searches.note_response_from(member.certified.wireguard, endpoint, now)

        self._tests.update(now)
        if self._tests.udp_blocked:
            if not was_blocked and view.is_client:
                self._suspect_relays(now)
            self._searches.mark_all_silent()

    def _note_handshakes(self, stats: Mapping[bytes, PeerStats], sources: set[Endpoint], now: float) -> None:
        ages = [each.age for each in stats.values() if each.age is not None and not is_by_tcp(each.endpoint)]
        if ages:
            self._tests.handshake_completed(now - min(ages))
        if sources and any(each.endpoint in sources for each in stats.values()):
            # WireGuard may have refused this answer, because a boot has lost the preshared key. UDP works all the same.
            self._tests.handshake_completed(now)

    def _suspect_relays(self, now: float) -> None:
        """Test this client's idle tunnels with its relays, because UDP is blocked. Direct paths are left alone: those
        on the LAN still work when the router is offline."""
        kept_open = {key for key, peer in self._interface.planned.items() if peer.keepalive}
        direct = self._planner.wireguard_keys(self._planner.view.direct_candidates).values()
        self._searches.suspect(sorted(kept_open.difference(direct)), now)

    def has_worked_since(self, time: float) -> bool:
        """Whether a member has answered by UDP since then, and nothing contradicts that."""
        return self._tests.last_answer_at >= time and not self._tests.udp_blocked


def _is_ipv6(endpoint: Endpoint) -> bool:
    return ":" in endpoint.host
