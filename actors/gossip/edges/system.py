"""Lists all I/O of the Gossip actor, which gets it as an argument. So the simulator can run the actor."""

from collections.abc import Callable, Collection, Container
from functools import partial
from random import Random
from typing import Protocol

from msgspec import Struct

from actors.gossip.edges.base_transport import BaseTransport
from actors.gossip.edges.dial_back import DialBacks
from actors.gossip.edges.heartbeat_sockets import DatagramSockets, HeartbeatSockets
from actors.gossip.edges.key_queries import KeyQueries
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.proxied import ProxyConnector, ProxyResolver, ProxyRoutes
from actors.gossip.edges.transport import Transport
from actors.gossip.edges.wireguard_over_tcp import Send, TunnelSockets
from smeg import messages as m
from smeg.documents.endpoints import Endpoint, is_host_name
from smeg.documents.keys import NodeKey, Secret
from smeg.edges.netlink.host_watch import AddressWatch
from smeg.edges.system.interfaces import LocalNetworks
from smeg.edges.system.suspend_time import suspended_seconds
from smeg.edges.underlay.addresses import has_route, internet_sources, local_addresses, publishable_networks
from smeg.edges.underlay.http_proxy import HttpProxy
from smeg.edges.underlay.resolver import Resolver
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule


class Watch(Protocol):
    """The interface of `AddressWatch`."""

    @property
    def descriptors(self) -> tuple[int, ...]: ...
    def take_changed(self) -> bool: ...
    def close(self) -> None: ...


class TunnelProxies(Protocol):
    """The interface of `TunnelSockets`."""

    dropped: int

    @property
    def descriptor(self) -> int: ...
    def set_port(self, mesh: str, port: int) -> None: ...
    def set_members(
        self, mesh: str, members: Collection[NodeKey], now: float, requesters: Container[NodeKey] | None
    ) -> None: ...
    def stop(self, mesh: str) -> None: ...
    def forward_packets(self, now: float) -> None: ...
    def receive(self, mesh: str, key: NodeKey, payload: bytes, now: float) -> None: ...
    def poll(self, schedule: Schedule) -> list[m.TcpTunnels]: ...
    def close(self) -> None: ...


class GossipIo(Struct, frozen=True):
    """No default does I/O, so that a simulated daemon cannot reach the real network by omission."""

    transport: Callable[[Secret, str, int, Limits, Random], BaseTransport]
    heartbeat_sockets: Callable[[Callable[[OSError], None]], DatagramSockets]
    tunnels: Callable[[Send], TunnelProxies]
    resolver: Callable[[], Resolver]
    dial_backs: Callable[[Secret], DialBacks]
    key_queries: Callable[[Resolver, Random], KeyQueries]
    address_watch: Callable[[], Watch]
    local_addresses: Callable[[], tuple[str, ...]]
    local_networks: Callable[[], LocalNetworks]
    has_route: Callable[[Endpoint], bool]
    suspended_seconds: Callable[[], float]
    proxy_may_rescue: Callable[[Endpoint], bool] = lambda endpoint: False
    internet_sources: Callable[[], tuple[str, ...]] = tuple


SYSTEM_IO = GossipIo(
    transport=Transport,
    heartbeat_sockets=HeartbeatSockets,
    tunnels=TunnelSockets,
    resolver=Resolver,
    dial_backs=DialBacks,
    key_queries=KeyQueries,
    address_watch=AddressWatch,
    local_addresses=local_addresses,
    local_networks=publishable_networks,
    has_route=has_route,
    suspended_seconds=suspended_seconds,
    internet_sources=internet_sources,
)


def system_io(proxy: HttpProxy | None) -> GossipIo:
    if proxy is None:
        return SYSTEM_IO
    routes = ProxyRoutes(proxy)
    return replace(
        SYSTEM_IO,
        transport=partial(Transport, connector=partial(ProxyConnector, routes)),
        resolver=partial(ProxyResolver, routes),
        key_queries=partial(KeyQueries, proxy=routes),
        has_route=lambda endpoint: routes.carries(endpoint) or is_host_name(endpoint.host) or has_route(endpoint),
        proxy_may_rescue=routes.may_rescue,
    )
