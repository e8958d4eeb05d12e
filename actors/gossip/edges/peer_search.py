"""Redials some peers, each known by its CurveZMQ public key (`curve`), without the transport's backoff.

It does so while this node is *isolated* (it hears no member of a mesh), or *stranded*: it is a peer behind NAT, and has
pruned all peers that can be dialled. They cannot dial it when they return, and no other member can tell it of that.

It reports the last result at each endpoint, from which `status` diagnoses the cause. Suspend or roaming clears them.
"""

from collections.abc import Callable, Iterator

from msgspec import Struct, field

from actors.gossip.edges.dispatcher import Dispatcher
from actors.gossip.edges.events import ConnectFailed, Reason
from actors.gossip.edges.targets import canonical_endpoint
from smeg import messages as m
from smeg.documents.endpoints import Endpoint, is_private
from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.edges.underlay.addresses import has_route
from smeg.edges.underlay.resolver import Resolver
from smeg.messages import DialResult
from smeg.paths.address_book import AddressBook
from smeg.util.schedule import Schedule

DIAL_EVERY = 4.0
"""Seconds between two rounds, in each of which up to `MAX_PEERS` are dialled."""
MAX_PEERS = 8
_RESULT_BY_REASON = {
    Reason.UNREACHABLE: DialResult.NO_ANSWER,
    Reason.REFUSED: DialResult.REFUSED,
    # Something answered without proving the peer's key, so it is another node or program.
    Reason.NO_HANDSHAKE: DialResult.OTHER_NODE,
    # In these cases the TCP connection was accepted, but did not become a working gossip connection.
    Reason.CLOSED: DialResult.NO_HANDSHAKE,
    Reason.HANDSHAKE_TIMEOUT: DialResult.NO_HANDSHAKE,
    Reason.NO_ANSWER: DialResult.NO_HANDSHAKE,
    Reason.DENIED: DialResult.NO_HANDSHAKE,
    Reason.VIOLATION: DialResult.NO_HANDSHAKE,
    Reason.PROXY_LOGIN: DialResult.PROXY_LOGIN,
    Reason.PROXY_FORBIDS: DialResult.PROXY_FORBIDS,
    Reason.PROXY_FAILED: DialResult.PROXY_FAILED,
    Reason.PROXY_SILENT: DialResult.PROXY_SILENT,
}


class _Peer(Struct):
    """What is known about one peer in the current round."""

    key: NodeKey
    published_by_resolved: dict[Endpoint, Endpoint] = field(default_factory=dict)
    """For each address that is dialled, the endpoint in the peer's record, which may have a host name."""
    results: dict[Endpoint, DialResult] = field(default_factory=dict)
    previous: tuple[m.DialledEndpoint, ...] = ()
    """The results of the last round. They are reported until a host name's new address has a result."""
    connected_rounds: int = 0
    """The consecutive rounds that began with a connection. A failed attempt resets it."""

    def report(self) -> Iterator[m.DialledEndpoint]:
        # The peer is not heard, so a connection that has lasted for a whole round has delivered nothing.
        is_silent = self.connected_rounds > 1
        without_result = set(self.published_by_resolved.values())
        for endpoint, published in self.published_by_resolved.items():
            result = DialResult.SILENT if is_silent else self.results.get(endpoint)
            if result is None:
                continue
            address = endpoint.host if endpoint != published else ""
            without_result.discard(published)
            yield m.DialledEndpoint(self.key, published, result, address)
        yield from (each for each in self.previous if each.endpoint in without_result)


class _Search(Struct):
    """The search in one mesh. It exists only while this node is isolated or stranded there."""

    round_at: float
    peer_by_curve: dict[bytes, _Peer] = field(default_factory=dict)


class PeerSearch:
    def __init__(
        self,
        own: NodeKey,
        address_book: AddressBook,
        resolver: Resolver,
        has_route: Callable[[Endpoint], bool] = has_route,
    ) -> None:
        self._own = own
        self._address_book = address_book
        self._resolver = resolver
        self._has_route = has_route
        self._search_by_mesh: dict[str, _Search] = {}
        self._isolated: dict[str, bool] = {}
        self._stranded: dict[str, bool] = {}

    def isolation_changed(self, message: m.IsolationChanged, now: float) -> list[m.PeersDialled]:
        self._isolated[message.mesh] = message.is_isolated
        return self._begin_or_end(message.mesh, now)

    def liveness_changed(self, message: m.LivenessChanged, now: float) -> list[m.PeersDialled]:
        self._stranded[message.mesh] = self._address_book.is_stranded(message.mesh, self._own, message.pruned)
        return self._begin_or_end(message.mesh, now)

    def _begin_or_end(self, mesh: str, now: float) -> list[m.PeersDialled]:
        if self._isolated.get(mesh) or self._stranded.get(mesh):
            self._search_by_mesh.setdefault(mesh, _Search(now))
            return []
        ended_search = self._search_by_mesh.pop(mesh, None)
        if ended_search is None:
            return []
        return [m.PeersDialled(mesh, endpoints=())]

    def mesh_stopped(self, mesh: str) -> None:
        for by_mesh in (self._search_by_mesh, self._isolated, self._stranded):
            by_mesh.pop(mesh, None)

    def restart(self, now: float) -> None:
        self._search_by_mesh = {mesh: _Search(now) for mesh in self._search_by_mesh}

    def connect_failed(self, event: ConnectFailed) -> None:
        for search in self._search_by_mesh.values():
            peer = search.peer_by_curve.get(event.curve)
            if peer is None or event.endpoint not in peer.published_by_resolved:
                continue
            result = self._classify(event)
            if result is not None:
                peer.connected_rounds = 0
                peer.results[event.endpoint] = result

    def _classify(self, event: ConnectFailed) -> DialResult | None:
        """None if the endpoint was not tried."""
        result = _RESULT_BY_REASON.get(event.reason)
        host = event.endpoint.host
        if result is not DialResult.NO_ANSWER:
            return result
        if not self._has_route(event.endpoint):
            return DialResult.NO_ROUTE
        if is_private(host) and not self._address_book.is_on_link(host):
            return DialResult.OTHER_NETWORK
        return DialResult.NO_ANSWER

    def act(self, dispatcher: Dispatcher, schedule: Schedule) -> list[m.PeersDialled]:
        """Start the rounds that are due, and report the latest results of each search."""
        out = []
        for mesh, search in self._search_by_mesh.items():
            if schedule.is_due(search.round_at):
                search.round_at = schedule.now + DIAL_EVERY
                search.peer_by_curve = {
                    member.certified.curve: self._dial(mesh, member, search, dispatcher, schedule.now)
                    for member in self._address_book.best_peers(mesh, self._own, MAX_PEERS)
                }
            results = tuple(each for peer in search.peer_by_curve.values() for each in peer.report())
            out.append(m.PeersDialled(mesh, results))
        return out

    def _dial(self, mesh: str, member: Member, search: _Search, dispatcher: Dispatcher, now: float) -> _Peer:
        """Redial one peer. Returns its new state, with the earlier results for the endpoints that it still has."""
        target = self._address_book.target_of_member(mesh, member.key)
        transport = dispatcher.transport
        before = search.peer_by_curve.get(target.curve) or _Peer(member.key)

        # Take the addresses that the host names have now, and have the names looked up again.
        peer = _Peer(member.key, _published_by_resolved(target.endpoints, dispatcher, now))
        unresolved = dict.fromkeys(self._resolver.unresolved(target.endpoints), DialResult.NAME_NOT_FOUND)
        self._resolver.resolve_again(target.endpoints, now)

        # A peer that still has a connection is not dialled again.
        transport.close_stalled((target.curve,), now)
        if transport.reaches(target.curve):
            peer.connected_rounds = before.connected_rounds + 1
            return peer

        # The earlier results are reported until the new attempt replaces them.
        peer.results = {each: result for each, result in before.results.items() if each in peer.published_by_resolved}
        peer.results |= unresolved
        peer.previous = tuple(each for each in before.report() if each.result is not DialResult.SILENT)

        # With no endpoint to try `first`, the transport goes on to the peer's next one.
        transport.redial(target.curve, dispatcher.resolve(target.endpoints, now), first=None, now=now)
        return peer


def _published_by_resolved(
    endpoints: tuple[Endpoint, ...], dispatcher: Dispatcher, now: float
) -> dict[Endpoint, Endpoint]:
    """Map resolved endpoints to those in the peer's record. An endpoint that does not resolve maps to itself."""
    found: dict[Endpoint, Endpoint] = {}
    for published in endpoints:
        canonical = [canonical_endpoint(each) for each in dispatcher.resolve((published,), now)]
        resolved = [each for each in canonical if each is not None]
        found |= dict.fromkeys(resolved or [published], published)
    return found
