"""Keeps ports open on the router in front of this host, by PCP, NAT-PMP or UPnP, and has them forwarded to this host.

These functions block until the router answers, so no actor calls them directly.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress

from smeg.documents.endpoints import Endpoint
from smeg.edges.routers.nat_pmp import NatPmp
from smeg.edges.routers.port_control import PortControl
from smeg.edges.routers.router import InternalPort, Lease, MappingClient, clock, default_router, own_address
from smeg.edges.routers.upnp import Upnp
from smeg.errors import LocalError, RemoteError
from smeg.problems.host import NO_PORT_MAPPING
from smeg.public_addresses import is_public

LEASE = 7200
"""The lifetime in seconds that RFC 6886 recommends."""
CHECK_INTERVAL = 30.0
"""Seconds between two checks that the router still has the mappings. A short lifetime shortens the interval."""
MIN_CHECK_INTERVAL = 4.0
MAX_SILENCE = 120.0
"""Seconds for which the mappings of a router that does not answer are assumed to be still there."""


class PortMappings:
    """For use from one thread only."""

    def __init__(self, nonce: bytes, lease: int = LEASE) -> None:
        """`nonce`: 12 secret bytes. After a restart, the same nonce gets the same ports back. `lease`: the lifetime in
        seconds that is requested. The router may grant less."""
        self._nonce = nonce
        self._lease = lease
        self._network: tuple[str, str] | None = None
        """The addresses of the router and of this host in its network."""
        self._openers: list[MappingClient] = []
        """The clients for each protocol. The one that worked last is the first."""
        self._requested: set[InternalPort] = set()
        self._opened: dict[InternalPort, Lease] = {}
        self._renew_at = 0.0
        self._answered_at = 0.0

    def keep_open(
        self, wanted: Collection[InternalPort], optional: Collection[InternalPort] = ()
    ) -> dict[InternalPort, Endpoint]:
        """Have the router forward exactly these ports to this host. Returns the external endpoint of each.

        The `optional` ports may be missing from the result. Each gets the same external number as the wanted port with
        the same internal number, if possible. As long as nothing has changed, the router is asked for one port only.
        Raises `LocalError`."""
        self._find_router()
        if not self._are_open(wanted, optional):
            try:
                self._open(wanted, optional)
            except LocalError:
                self._opened.clear()
                raise
        return {port: opened.endpoint for port, opened in self._opened.items()}

    def seconds_until_check(self) -> float:
        """In how many seconds to call `keep_open` again."""
        return max(MIN_CHECK_INTERVAL, min(CHECK_INTERVAL, self._renew_at - clock()))

    def close(self) -> None:
        """End all mappings. Stops if the router does not answer."""
        for port in list(self._opened):
            if not self._openers[0].close(port, self._opened.pop(port).endpoint.port):
                break

    def _find_router(self) -> None:
        """Start over if this host is behind another router, or has another address in its network."""
        router = default_router()
        if router is None:
            raise NO_PORT_MAPPING.error(
                "this host has no IPv4 default route, so there is no router to ask for a port mapping"
            )
        try:
            network = router, own_address(router)
        except OSError as error:
            raise NO_PORT_MAPPING.error(f"this host cannot reach its router {router}: {error.strerror}") from error
        if network != self._network:
            self._network = network
            self._openers = [PortControl(router, self._nonce), NatPmp(router), Upnp(router)]
            self._opened.clear()

    def _are_open(self, wanted: Collection[InternalPort], optional: Collection[InternalPort]) -> bool:
        """Whether the router still has all mappings, and they do not expire soon. One of them is requested again,
        because the answer shows whether the router has restarted or has another address."""
        if not self._opened or self._requested != {*wanted, *optional}:
            return False
        port = next(iter(wanted))
        before = self._opened[port].endpoint
        try:
            again = self._request(self._openers[0], port, before.port)
        except RemoteError:
            return False
        if again is None:
            return clock() < self._answered_at + MAX_SILENCE
        self._answered_at = clock()
        lost = self._openers[0].take_lost_flag()
        return again.endpoint == before and not lost and clock() < self._renew_at

    def _open(self, wanted: Collection[InternalPort], optional: Collection[InternalPort]) -> None:
        """Request all mappings by the first protocol that the router supports."""
        refusal: RemoteError | None = None
        for opener in list(self._openers):
            try:
                mappings = self._opened_by(opener, wanted, optional)
            except RemoteError as error:
                refusal = refusal or error
                continue
            if mappings is None:
                continue
            for port in self._opened.keys() - mappings.keys():
                opener.close(port, self._opened[port].endpoint.port)
            self._openers.remove(opener)
            self._openers.insert(0, opener)
            self._requested = {*wanted, *optional}
            self._opened = mappings
            now = self._answered_at = clock()
            self._renew_at = now + min((each.seconds or self._lease) for each in mappings.values()) / 2
            # All mappings are new, so an earlier loss does not count any more.
            opener.take_lost_flag()
            return
        if refusal is not None:
            raise NO_PORT_MAPPING.error(refusal.problem.message)
        raise NO_PORT_MAPPING.error("the router does not answer PCP, NAT-PMP or UPnP")

    def _opened_by(
        self, opener: MappingClient, wanted: Collection[InternalPort], optional: Collection[InternalPort]
    ) -> dict[InternalPort, Lease] | None:
        """Request all mappings by one protocol. Returns None if the router does not support it. Raises `RemoteError` if
        the router refuses, and `LocalError` if it has no public address."""
        mappings: dict[InternalPort, Lease] = {}
        for port in wanted:
            opened = self._request(opener, port, port[1])
            if opened is None:
                return None
            if not is_public(opened.endpoint.host):
                opener.close(port, opened.endpoint.port)
                message = f"the router's external address {opened.endpoint.host} is not public"
                raise NO_PORT_MAPPING.error(message, "useless")
            mappings[port] = opened
        external = {number: opened.endpoint.port for (_, number), opened in mappings.items()}
        for port in set(optional) - mappings.keys():
            with suppress(RemoteError):
                opened = self._request(opener, port, external.get(port[1], port[1]))
                if opened is not None:
                    mappings[port] = opened
        return mappings

    def _request(self, opener: MappingClient, port: InternalPort, external: int) -> Lease | None:
        """See `MappingClient.open`. Every mapping passes this check, whatever its protocol."""
        known = self._opened.get(port)
        opened = opener.open(port, known.endpoint.port if known is not None else external, self._lease)
        if opened is not None and opened.endpoint.port == 0:
            message = f"the router answers that it forwards port 0 to {port[0]} port {port[1]}, but there is no port 0"
            raise RemoteError("port-refused", message)
        return opened
