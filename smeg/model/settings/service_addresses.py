"""Defines the *service address*: one name and one IPv4 address that several members (its *providers*) serve.

It is a shared subnet of one address, whose site has the service's name. An ordinary DNS record holds the name and the
address, so that it resolves like any other name. A mesh-wide setting holds the rest, as compressed JSON. As in
`split_dns_options.py`, an entry is keyed by the record's write, so it lapses when an admin changes or
removes the record. Entries are immutable, so concurrent versions merge by set union.

There are two such settings. The first has the entries that use only what 1.9.0 had, and the second all others. Admins
with 2.0.0 divide them in the same way, and would move an entry back.
"""

import zlib
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta, Struct

from smeg.documents.certificates import MAX_TIME
from smeg.documents.keys import KEY_BYTES, NodeKey
from smeg.documents.version_vectors import ChangeId
from smeg.model.settings.dns_records import MAX_PORT, DnsRecord, SubnetHost
from smeg.model.settings.health_checks import HealthCheck, parse_check
from smeg.model.settings.merged_state import ChangeVersion
from smeg.model.settings.name_merging import MAX_UNPACKED, MergedNames
from smeg.util.dns_labels import label
from smeg.util.untrusted_json import parse_json

SETTING_1_9 = "service-addresses"
SETTING = "services"
SETTINGS = (SETTING_1_9, SETTING)
MAX_PROVIDERS: Final = 16
MAX_PORT_RANGES: Final = 32
_Port = Annotated[int, Meta(ge=1, le=MAX_PORT)]
_Key = Annotated[bytes, Meta(min_length=KEY_BYTES, max_length=KEY_BYTES)]
_Keys = Annotated[list[_Key], Meta(max_length=MAX_PROVIDERS)]


class PortRange(Struct, frozen=True, array_like=True):
    protocol: Literal["tcp", "udp"]
    first: _Port
    last: _Port

    def __post_init__(self) -> None:
        if self.first > self.last:
            raise ValueError("the lower port must come first")

    @property
    def ports(self) -> str:
        return str(self.first) if self.first == self.last else f"{self.first}-{self.last}"

    def __str__(self) -> str:
        return f"{self.ports}/{self.protocol}"


class Selection(StrEnum):
    """How a user chooses among the healthy providers."""

    ANY = "any"
    """That of 1.9.0: the order has no effect, a user keeps its provider, and a provider uses itself."""
    ORDERED = "ordered"
    """A new user takes the first, and keeps it until it fails. A provider uses itself."""
    FAILBACK = "failback"
    """Everybody uses the first, even the other providers."""
    BALANCE = "balance"
    """Rendezvous hashing spreads the users. A provider uses itself."""


class ServiceAddress(Struct, frozen=True):
    name: str
    """One DNS label. It is the key of the record, and the name of the site."""
    address: IPv4Address
    providers: tuple[NodeKey, ...]
    """The nodes that the admin has named. Some may no longer be members."""
    ports: tuple[PortRange, ...]
    """In the order in which the admin gave them."""
    check: HealthCheck = HealthCheck()
    since: int = 0
    """When it got its address, in seconds since 1970. 0 if 1.9.0 has written the entry."""
    selection: Selection = Selection.ANY

    @property
    def setting(self) -> str:
        """The name of the setting that holds its entry."""
        has_no_options = self.selection is Selection.ANY and self.check.is_bare
        return SETTING_1_9 if has_no_options else SETTING

    @property
    def is_ordered(self) -> bool:
        """Whether the order of the providers has an effect."""
        return self.selection in (Selection.ORDERED, Selection.FAILBACK)

    @property
    def network(self) -> IPv4Network:
        return IPv4Network(self.address)

    @property
    def subnet(self) -> IPv4Network:
        """The /24 that the services of a mesh share, and that subnet routers skip."""
        return self.network.supernet(new_prefix=24)

    @property
    def record(self) -> DnsRecord:
        return DnsRecord(self.name, SubnetHost(self.name, self.address))

    @property
    def check_port(self) -> int | None:
        """The port that the check names, or else the first TCP port. None if there is no health check."""
        if self.check.scheme == "none":
            return None
        if self.check.port is not None:
            return self.check.port
        return next((each.first for each in self.ports if each.protocol == "tcp"), None)

    @property
    def port_texts(self) -> list[str]:
        """The ports as arguments of `--port`, where a port without a protocol is both TCP and UDP."""
        texts = []
        for each in self.ports:
            protocols = {other.protocol for other in self.ports if other.ports == each.ports}
            texts.append(each.ports if len(protocols) > 1 else str(each))
        return list(dict.fromkeys(texts))

    def is_defined_like(self, other: ServiceAddress | None) -> bool:
        """Whether both have the same effect."""
        if other is None or set(self.providers) != set(other.providers):
            return False
        if self.is_ordered and self.providers != other.providers:
            return False
        has_same_options = (self.check, self.selection) == (other.check, other.selection)
        return has_same_options and (self.record, self.ports) == (other.record, other.ports)


Entries = Mapping[tuple[str, ChangeId], ServiceAddress]
"""By the key and the change id of the record's write."""


class _Entry(Struct, omit_defaults=True):
    key: str
    admin: bytes
    version: int
    address: str
    providers: _Keys
    ports: Annotated[list[PortRange], Meta(min_length=1, max_length=MAX_PORT_RANGES)]
    check: str = ""
    since: Annotated[int, Meta(ge=0, le=MAX_TIME)] = 0
    selection: Selection = Selection.ANY


def in_force(names: MergedNames, concurrent: Sequence[ChangeVersion]) -> Mapping[str, ServiceAddress]:
    """The service addresses whose records are in force, by name. `concurrent` are the versions of `SETTINGS`."""
    found = {}
    for (key, change), service in union(concurrent).items():
        write = names.writes.get(key)
        if write is not None and write.change == change and write.record == service.record:
            found[key] = service
    return dict(sorted(found.items()))


def lost_changes(names: MergedNames, concurrent: Sequence[ChangeVersion]) -> set[str]:
    """The names for which another definition of the service has lost. Both records may be equal."""
    entries = union(concurrent)
    services = in_force(names, concurrent)
    losers = (entries.get((write.key, write.change)) for write in names.losing_writes)
    return {each.name for each in losers if each is not None and not each.is_defined_like(services.get(each.name))}


def union(concurrent: Sequence[ChangeVersion]) -> Entries:
    entries: dict[tuple[str, ChangeId], ServiceAddress] = {}
    for version in concurrent:
        entries.update(unpack(version.setting.value) or {})
    return entries


def pack(entries: Entries) -> bytes:
    packed = [
        _Entry(
            key=key,
            admin=admin,
            version=version,
            address=str(service.address),
            providers=list(service.providers),
            ports=list(service.ports),
            check=str(service.check),
            selection=service.selection,
            since=service.since,
        )
        for (key, (admin, version)), service in entries.items()
    ]
    return zlib.compress(msgspec.json.encode(packed))


@lru_cache(maxsize=16)
def unpack(value: bytes) -> Entries | None:
    """The inverse of `pack`. None if the value is malformed. Unknown fields are ignored."""
    try:
        text = zlib.decompressobj().decompress(value, MAX_UNPACKED)
        entries = msgspec.convert(parse_json(text), list[_Entry])
        return {(each.key, (each.admin, each.version)): _service_of(each) for each in entries}
    except zlib.error, ValueError:
        return None


def encode_proposed(services: Iterable[ServiceAddress]) -> str:
    """Services that are not signed yet, as text for the control socket."""
    return pack({(each.name, (b"", 0)): each for each in services}).hex()


def decode_proposed(text: str) -> dict[str, ServiceAddress]:
    """Raises `ValueError`."""
    entries = unpack(bytes.fromhex(text))
    if entries is None:
        raise ValueError("these are no services")
    return {each.name: each for each in entries.values()}


def _service_of(entry: _Entry) -> ServiceAddress:
    """Raises `ValueError`."""
    return ServiceAddress(
        name=label(entry.key),
        address=IPv4Address(entry.address),
        providers=tuple(map(NodeKey, entry.providers)),
        ports=tuple(entry.ports),
        check=parse_check(entry.check),
        selection=entry.selection,
        since=entry.since,
    )
