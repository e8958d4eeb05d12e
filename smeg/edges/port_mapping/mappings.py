"""Creates and renews port mappings on this host's NAT router, trying PCP, NAT-PMP and UPnP in turn.

The methods block until the router responds, so actors must not call them on their own thread.
"""

from collections.abc import Collection
from contextlib import suppress

from smeg.documents.endpoints import Endpoint
from smeg.edges.port_mapping.nat_pmp import NatPmp
from smeg.edges.port_mapping.port_control import PortControl
from smeg.edges.port_mapping.router import InternalPort, Lease, MappingClient, clock, default_router, own_address
from smeg.edges.port_mapping.upnp import Upnp
from smeg.errors import LocalError, RemoteError
from smeg.problems.host import NO_PORT_MAPPING
from smeg.util.public_addresses import is_public

LIFETIME_SECONDS = 7200
"""The lifetime that RFC 6886 recommends."""
CHECK_INTERVAL = 30.0
"""Seconds between two checks that the router still has the mappings. A short lifetime shortens the interval."""
MIN_CHECK_INTERVAL = 4.0
MAX_SILENCE = 120.0
"""Seconds for which an unresponsive router is assumed to still have the mappings, unless they expire sooner."""


class PortMappings:
    """Keeps a set of ports mapped on the default router. Not thread-safe."""

    def __init__(self, nonce: bytes, lease: int = LIFETIME_SECONDS) -> None:
        """`nonce`: 12 secret bytes for PCP. After a restart, the same nonce reclaims the same ports. `lease`: the
        lifetime to request, in seconds. The router may grant less."""
        self._nonce = nonce
        self._lifetime = lease
        self._network: tuple[str, str] | None = None
        """The addresses of the router and of this host in its network."""
        self._clients: list[MappingClient] = []
        """One per protocol. The one that worked last comes first."""
        self._requested: set[InternalPort] = set()
        self._leases: dict[InternalPort, Lease] = {}
        self._renew_at = self._expires_at = self._responded_at = 0.0

    def keep_open(
        self, wanted: Collection[InternalPort], optional: Collection[InternalPort] = ()
    ) -> dict[InternalPort, Endpoint]:
        """Map exactly these ports (at least one), and return the external endpoint of each. Raises `LocalError`.

        `optional` ports may be missing from the result. Each requests the same external port as the `wanted` port with
        its number. While nothing changes, a call costs only one request.
        """
        self._reset_if_router_changed()
        if not self._verify_mappings(wanted, optional):
            try:
                self._map_all(wanted, optional)
            except LocalError:
                self._leases.clear()
                raise
        return {port: lease.endpoint for port, lease in self._leases.items()}

    def seconds_until_check(self) -> float:
        return max(MIN_CHECK_INTERVAL, min(CHECK_INTERVAL, self._renew_at - clock()))

    def close(self) -> None:
        """Delete all mappings. Gives up if the router does not respond."""
        for port in list(self._leases):
            if not self._clients[0].close(port, self._leases.pop(port).endpoint.port):
                break

    def _reset_if_router_changed(self) -> None:
        """Start over if the default router, or this host's address in its network, has changed."""
        router = default_router()
        if router is None:
            message = "this host has no IPv4 default route, so there is no router to ask for a port mapping"
            raise NO_PORT_MAPPING.error(message)
        try:
            network = router, own_address(router)
        except OSError as error:
            raise NO_PORT_MAPPING.error(f"this host cannot reach its router {router}: {error.strerror}") from error
        if network != self._network:
            self._network = network
            self._clients = [PortControl(router, self._nonce), NatPmp(router), Upnp(router)]
            self._leases.clear()

    def _verify_mappings(self, wanted: Collection[InternalPort], optional: Collection[InternalPort]) -> bool:
        """Renew one mapping, whose response reveals a router restart or a new external address. Returns whether all
        mappings are still valid and, if the router responds, not yet due for renewal."""
        if not self._leases or self._requested != {*wanted, *optional}:
            return False
        port = next(iter(wanted))
        endpoint = self._leases[port].endpoint
        try:
            renewed = self._request(self._clients[0], port, endpoint.port)
        except RemoteError:
            return False
        if renewed is None:
            return clock() < min(self._responded_at + MAX_SILENCE, self._expires_at)
        self._responded_at = clock()
        lost = self._clients[0].take_lost_flag()
        return renewed.endpoint == endpoint and not lost and clock() < self._renew_at

    def _map_all(self, wanted: Collection[InternalPort], optional: Collection[InternalPort]) -> None:
        """Request all mappings by the first protocol that the router supports."""
        refusal: RemoteError | None = None
        for client in list(self._clients):
            try:
                leases = self._map_with(client, wanted, optional)
            except RemoteError as error:
                refusal = refusal or error
                continue
            if leases is not None:
                self._requested = {*wanted, *optional}
                self._adopt(client, leases)
                return
        reason = refusal.problem.message if refusal else "the router does not answer PCP, NAT-PMP or UPnP"
        raise NO_PORT_MAPPING.error(reason)

    def _adopt(self, client: MappingClient, leases: dict[InternalPort, Lease]) -> None:
        """Replace the current mappings by `leases`, and prefer the protocol of `client` from now on."""
        for port in self._leases.keys() - leases.keys():
            client.close(port, self._leases[port].endpoint.port)
        self._clients.remove(client)
        self._clients.insert(0, client)
        self._leases = leases
        now = self._responded_at = clock()
        lifetime = min((each.seconds or self._lifetime) for each in leases.values())
        self._renew_at = now + lifetime / 2
        self._expires_at = now + lifetime
        client.take_lost_flag()  # All mappings are new, so an earlier loss no longer matters.

    def _map_with(
        self, client: MappingClient, wanted: Collection[InternalPort], optional: Collection[InternalPort]
    ) -> dict[InternalPort, Lease] | None:
        """Request all mappings by one protocol. Returns None if the router does not support it. Raises `RemoteError` if
        the router refuses, and `LocalError` if it has no public address."""
        leases: dict[InternalPort, Lease] = {}
        for port in wanted:
            _, number = port
            lease = self._request(client, port, number)
            if lease is None:
                return None
            if not is_public(lease.endpoint.host):
                client.close(port, lease.endpoint.port)
                message = f"the router's external address {lease.endpoint.host} is not public"
                hint_name = "useless"  # It advises turning port mapping off.
                raise NO_PORT_MAPPING.error(message, hint_name)
            leases[port] = lease
        external = {number: lease.endpoint.port for (_, number), lease in leases.items()}
        for port in set(optional) - leases.keys():
            _, number = port
            with suppress(RemoteError):
                lease = self._request(client, port, external.get(number, number))
                if lease is not None:
                    leases[port] = lease
        return leases

    def _request(self, client: MappingClient, port: InternalPort, external: int) -> Lease | None:
        """Create or renew one mapping (see `MappingClient.open`), keeping its external port. Rejects port 0."""
        current = self._leases.get(port)
        lease = client.open(port, current.endpoint.port if current is not None else external, self._lifetime)
        if lease is not None and lease.endpoint.port == 0:
            protocol, number = port
            message = f"the router answers that it forwards port 0 to {protocol} port {number}, but there is no port 0"
            raise RemoteError("port-refused", message)
        return lease
