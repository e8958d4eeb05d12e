"""Names the rows of a member's connection log, and judges them with the evaluator of `why`.

The member is not trusted. Its addresses are parsed, and never shown as sent. A row is dropped if it is malformed, or if
the member neither protects its destination nor has refused its own device. So it can lie only about what it enforces.
"""

from collections.abc import Iterable, Iterator, Mapping
from ipaddress import ip_address, ip_network

from msgspec import Struct

from smeg.acl.access import Access
from smeg.acl.entities import Entity, Kind, Network, contains
from smeg.acl.services import EVERYTHING, LAST_PORT, Service, Services, intersection, without
from smeg.acl.verdicts import Evaluator, Side
from smeg.commands.connections import ConnectionRow, LoggedRow
from smeg.documents.keys import NodeKey
from smeg.util.replacing import replace

ELSEWHERE = "elsewhere"
"""The destination of all that a member other than an exit node forwards. No rule is about it."""
_MAX_AGE_SECONDS = 7 * 24 * 3600


class _Judged(Struct, frozen=True):
    row: ConnectionRow
    allowed: Services
    """Those of the row's services that the rules allow. A row without a port stands for all services."""


class _Source(Struct, frozen=True):
    address: Network
    side: Side
    is_own_device: bool
    """Whether it is a device of the member that has logged the row."""


class _Pair(Struct, frozen=True):
    """The names of a row's two ends."""

    source: str
    destination: str
    reached: Services | None
    """All that the rules allow between them. None if no rule is about them."""


class LogJudge:
    """Judges the log of the member `node` by one set of rules. `last_holders` names the addresses that nobody has."""

    def __init__(self, access: Access, node: NodeKey, last_holders: Mapping[Network, Entity] | None = None) -> None:
        self._last_holders = last_holders or {}
        self._is_open = access.rules is None
        self._evaluator = Evaluator(access.at_exit(node), ())
        self._internet = self._evaluator.side(access.internet_index)
        self._node = node
        own = access.member_indexes.get(node)
        self._mesh_networks = access.entities[own].mesh_networks if own is not None else ()
        self._pairs: dict[tuple[str, str, bool], _Pair | None] = {}
        """By source, destination, and whether the member has refused its own device."""
        self._sources: dict[str, _Source | None] = {}

    def named(self, rows: Iterable[LoggedRow]) -> list[ConnectionRow]:
        return [judged.row for judged in map(self._judge, rows) if judged is not None]

    def source_names(self, addresses: Iterable[str]) -> list[str]:
        return sorted({_name(self._source(each)) for each in map(_host, addresses) if each is not None})

    def broken_by(self, proposed: LogJudge, rows: Iterable[LoggedRow]) -> Iterator[ConnectionRow]:
        """The rows that these rules allow, and `proposed` does not. Those that only may break are `unknown`."""
        for row in rows:
            before = self._judge(row) if row["outcome"] != "failed" else None
            after = proposed._judge(row) if before is not None else None
            if before is None or after is None or not without(before.allowed, after.allowed):
                continue
            # The log has no ports for the internet, so the remaining ones may be all that were used.
            yield {**before.row, "result": "unknown"} if after.allowed else before.row

    def _judge(self, row: LoggedRow) -> _Judged | None:
        services = _services(row)
        if not services:
            return None
        pair = self._pair_of(row)
        if pair is None:
            return None

        allowed = services if pair.reached is None else intersection(services, pair.reached)
        named: ConnectionRow = {
            "from": pair.source,
            "to": pair.destination,
            "port": str(services[0]) if row["destination"] else "",
            "result": "allowed" if row["outcome"] == "passed" else "unknown",
            "age": min(max(row["age"], 0), _MAX_AGE_SECONDS),
        }
        if row["outcome"] == "failed":
            named["result"] = "blocked" if allowed else "denied"
        return _Judged(named, allowed)

    def _pair_of(self, row: LoggedRow) -> _Pair | None:
        """A log has many ports for each pair of addresses, and resolving these is most of the work."""
        if row["source"] not in self._sources:
            self._sources[row["source"]] = self._read_source(row["source"])
        source = self._sources[row["source"]]
        if source is None:
            return None

        # Of a connection that the peer lets through, only the destination knows the outcome.
        is_refused_by_peer = source.is_own_device and row["outcome"] == "failed"
        key = row["source"], row["destination"], is_refused_by_peer
        if key not in self._pairs:
            destination = self._destination(source.side, row["destination"], is_refused_by_peer)
            self._pairs[key] = self._pair(source.address, source.side, destination)
        return self._pairs[key]

    def _read_source(self, text: str) -> _Source | None:
        address = _host(text)
        if address is None:
            return None
        side = self._source(address)
        return _Source(address, side, side.entity.kind is Kind.DEVICE and side.entity.is_protected_by(self._node))

    def _pair(self, address: Network, source: Side, destination: Side | None) -> _Pair | None:
        if destination is None:
            return None

        is_elsewhere = destination is self._internet and self._node not in destination.entity.via
        reached: Services | None = None
        has_gone_end = destination.index is None or (source.index is None and self._was_in_mesh(address))
        if has_gone_end:
            reached = ()
        elif not is_elsewhere and not (self._is_open and source.index is None):
            reached = self._evaluator.verdict(source, destination, EVERYTHING).reached
        return _Pair(_name(source), ELSEWHERE if is_elsewhere else _name(destination), reached)

    def _was_in_mesh(self, address: Network) -> bool:
        """For an address that nobody has. After a restart, the IPv4 address of an evicted member has no last holder."""
        return address in self._last_holders or any(contains(each, address) for each in self._mesh_networks)

    def _source(self, address: Network) -> Side:
        """Its owner. An address that no known machine has had stands for itself."""
        owners = (each for each in self._evaluator.sides_at(address, is_source=True) if each.index is not None)
        if known := next(owners, None) or self._gone_host(address):
            return known
        return Side(Entity(Kind.OUTSIDE, str(address), str(address), (address,)), None, address)

    def _gone_host(self, address: Network) -> Side | None:
        """The mark tells it from a machine that has its name now."""
        host = self._last_holders.get(address)
        return None if host is None else Side(replace(host, name=f"{host.name} (gone)"), None, address)

    def _destination(self, source: Side, text: str, is_refused_by_peer: bool) -> Side | None:
        if not text:
            return self._internet
        address = _host(text)
        if address is None:
            return None
        sides = self._evaluator.sides_at(address, is_source=False)
        if not sides and (gone := self._gone_host(address)):
            sides = [gone]
        for side in sides:
            reached = self._evaluator.destination_for(source.entity, side)
            is_enforced_here = is_refused_by_peer or reached.entity.is_protected_by(self._node)
            if reached.entity.kind is not Kind.INTERNET and is_enforced_here:
                return reached
        return None


def _host(text: str) -> Network | None:
    try:
        return ip_network(ip_address(text).packed)  # Without the zone of an IPv6 address, which is free text.
    except ValueError:
        return None


def _services(row: LoggedRow) -> Services:
    """Empty if the row is malformed."""
    if not row["destination"]:
        return EVERYTHING
    protocol = row["protocol"]
    if protocol == "" or not 0 <= row["port"] <= LAST_PORT:
        return ()
    return (Service(protocol, row["port"], row["port"]),)


def _name(side: Side) -> str:
    is_unnamed = side.entity.kind in (Kind.NETWORK, Kind.OUTSIDE) and not side.entity.is_service
    if is_unnamed and side.address is not None:
        return str(side.address.network_address)
    return side.entity.name
