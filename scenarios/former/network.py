"""Looks up simulated hosts by their CURVE key, for code written against 1.6.0 or earlier, when the simulated network
chose the connections itself. The import hook attaches these functions to `Network` (`smeg/moved.txt`)."""

from __future__ import annotations

from dataclasses import dataclass

from scenarios.simulated.network import Network, State, Station
from smeg.documents.endpoints import Endpoint


@dataclass(frozen=True, slots=True)
class Continued:
    """A paused daemon has resumed. The Gossip actor notices that by itself, and ignores this message."""

    stopped_at: float


def find(
    self: Network, curve: bytes, endpoints: tuple[Endpoint, ...] = (), source: Station | None = None
) -> Station | None:
    """The host that a message to this key reaches. If several share the key, it is the one to which `source` is
    connected, else the one at the endpoints, else the last sender. A choice with endpoints is remembered."""
    first = self.station_with(curve)
    if curve not in self.shared or source is None:
        return first

    # `starts` counts a host's daemon starts. A connection does not survive a restart at the other end.
    linked, starts_when_linked = source.linked.get(curve, (None, 0))
    if linked is not None and linked.state is State.LISTENING and linked.starts == starts_when_linked:
        return linked

    dialled = [self.station_at(endpoint) for endpoint in endpoints]
    by_preference = [*dialled, source.last_sender.get(curve), first]
    candidates = [one for one in by_preference if one is not None and one.curve == curve]
    found = next((one for one in candidates if one.state is State.LISTENING), None)
    if found is not None and endpoints:
        source.linked[curve] = found, found.starts
    return found or first


def holders(self: Network, curve: bytes, endpoints: tuple[Endpoint, ...], source: Station) -> list[Station]:
    """All other hosts with this key that have a connection with `source`, or else the host at the endpoints."""
    if curve in self.shared:
        # A host records its connections by the other end's key, so `source` cannot tell these hosts apart. Ask them.
        with_key = (one for one in self.stations if one.curve == curve)
        connected = [one for one in with_key if one.is_connected(source)]
    else:
        holder = self.station_with(curve)
        connected = [holder] if holder is not None and source.is_connected(holder) else []
    if connected:
        return [one for one in connected if one is not source]

    for endpoint in endpoints:
        dialled = self.station_at(endpoint)
        if dialled is not None and dialled.curve == curve:
            return [] if dialled is source else [dialled]
    return []


def leads(self: Network, endpoints: tuple[Endpoint, ...], station: Station) -> bool:
    """Whether dialling one of these endpoints reaches this host."""
    return any(self.station_at(endpoint) is station for endpoint in endpoints)


def probe(self: Network, source: Station, curve: bytes, endpoints: tuple[Endpoint, ...]) -> State:
    """The result of dialling a host. A host that cannot be reached in both directions seems to be off."""
    target = find(self, curve, endpoints, source)
    stations = [self.station_at(endpoint) for endpoint in endpoints]
    endpoint_has_key = any(station is not None and station.curve == curve for station in stations)
    if target is None or not endpoint_has_key:
        return State.OFF
    if not self.connects(source.name, target.name):
        return State.OFF
    return target.state
