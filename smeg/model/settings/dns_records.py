"""Defines and looks up the DNS records and split DNS domains that admins create for a mesh.

Each host chooses the zone of its meshes (`dnsZone`). So the *key* of a name is written as in a zone file:

| Key | Name |
|---|---|
| `wiki`, `*.web` | inside the mesh's zone: `wiki.home.smeg`, `*.web.home.smeg` |
| `office.lan.`, `*.lab.example.org.` | external: used only if the host's owner has accepted the domain |
"""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import cached_property
from ipaddress import IPv4Address, IPv6Address

from msgspec import Struct

from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.util.domains import DEFAULT_ZONE, domain, external_domain, is_within, outermost, with_parents

MAX_NAMES = 1000
MAX_INSIDE_LENGTH = 127
"""Characters of a name before the mesh's zone."""
WILDCARD = "*."
DNS_PORT = 53
MAX_PORT = 65535
_SUBNET_HOST_LABEL = re.compile(r"[0-9]{1,3}(-[0-9]{1,3}){3}")
"""A label like `192-168-1-20`. Such labels are reserved for the hosts in shared subnets."""


class SubnetHost(Struct, frozen=True):
    """A host in a shared subnet. `site` names the subnet's location, and `address` is the real address there."""

    site: str
    address: IPv4Address


type RecordTarget = NodeKey | SubnetHost | IPv6Address
"""A member, a host in a shared subnet, or the address of a machine beyond a bridge."""


def target_text(target: RecordTarget, member_name: Callable[[NodeKey], str]) -> str:
    """Format a target as an argument of `smeg-cli name add`."""
    match target:
        case SubnetHost():
            return str(target.address)
        case IPv6Address():
            return str(target)
    return member_name(target)


class DnsServer(Struct, frozen=True):
    host: RecordTarget
    port: int = DNS_PORT

    def text(self, member_name: Callable[[NodeKey], str]) -> str:
        """Format the server as an argument of `smeg-cli name forward`."""
        host = target_text(self.host, member_name)
        return host if self.port == DNS_PORT else f"{host}:{self.port}"


class SplitDnsOptions(Struct, frozen=True):
    """The options of a split DNS domain. They are stored apart from its record: see `split_dns_options.py`."""

    port: int = DNS_PORT
    """The port of the first server."""
    second: DnsServer | None = None
    site: str = ""
    """The site to which the addresses in responses belong. If it is empty, the sites of the servers are used."""


class DnsRecord(Struct, frozen=True):
    key: str
    target: RecordTarget
    is_forwarded: bool = False
    """Whether this is a split DNS domain: the target is the DNS server for the name and for all names below it."""
    forwarding: SplitDnsOptions = SplitDnsOptions()

    @property
    def servers(self) -> tuple[DnsServer, ...]:
        """The DNS servers of a split DNS domain, in the order in which they are asked."""
        first = DnsServer(self.target, self.forwarding.port)
        second = self.forwarding.second
        return (first,) if second is None else (first, second)

    @property
    def is_external(self) -> bool:
        return self.key.endswith(".")

    @property
    def is_exact(self) -> bool:
        """Whether this is neither a wildcard nor a split DNS domain, so that /etc/hosts can express it."""
        return not self.is_forwarded and not self.key.startswith(WILDCARD)

    @property
    def base(self) -> str:
        return self.key.removeprefix(WILDCARD).removesuffix(".")


class DnsRecords:
    """The DNS records of one mesh, sorted by key."""

    def __init__(self, records: Iterable[DnsRecord] = ()) -> None:
        self.by_key = {each.key: each for each in sorted(records, key=lambda each: each.key)}

    @cached_property
    def labels(self) -> Mapping[str, DnsRecord]:
        """The single-label names, which take precedence over the aliases and names of members."""
        return {key: each for key, each in self.by_key.items() if "." not in key}

    @cached_property
    def external(self) -> list[DnsRecord]:
        return [each for each in self.by_key.values() if each.is_external]

    @cached_property
    def parents(self) -> frozenset[str]:
        """The keys that have names below them."""
        return frozenset(parent for key in self.by_key for parent in with_parents(key.partition(".")[2]))

    def external_domains(self) -> list[str]:
        """The distinct external domains, whose number is limited. `a.example.org` and `b.example.org` count as one."""
        return outermost(map(_counted_domain, self.external))

    def covering(self, key: str) -> DnsRecord | None:
        """The record with this key, or else the closest wildcard or split DNS domain above it. The `*` of a wildcard
        stands for any number of labels, but none of them may be reserved."""
        if key in self.by_key:
            return self.by_key[key]
        may_match_wildcard = True
        for name in with_parents(key):
            label, _, parent = name.partition(".")
            may_match_wildcard = may_match_wildcard and not _is_reserved(label)
            if may_match_wildcard and WILDCARD + parent in self.by_key:
                return self.by_key[WILDCARD + parent]
            if parent in self.by_key and self.by_key[parent].is_forwarded:
                return self.by_key[parent]
        return None

    def forwarded(self, key: str) -> DnsRecord | None:
        """The closest split DNS domain that contains this key."""
        enclosing = (self.by_key[each] for each in with_parents(key) if each in self.by_key)
        return next((each for each in enclosing if each.is_forwarded), None)

    def check_is_free(self, label: str, mesh_name: str, code: str = "name-taken") -> None:
        """Raises `LocalError` with this code if a member or a device cannot take the label."""
        if label in self.labels:
            hint = f"choose another name, or run `smeg-cli name remove {mesh_name} {label}` on an admin"
            raise LocalError(code, f"in {mesh_name}, {label} is already a DNS record", hint)


def _is_reserved(label: str) -> bool:
    """Whether a label has a meaning of its own, like `_acme-challenge` (RFC 8552) or `192-168-1-20`."""
    return "_" in label or _SUBNET_HOST_LABEL.fullmatch(label) is not None


def _counted_domain(record: DnsRecord) -> str:
    """An exact name counts as its parent domain, unless that is a top-level domain."""
    _, _, parent = record.base.partition(".")
    return parent if record.is_exact and "." in parent else record.base


def full_name(key: str, mesh_zone: str) -> str:
    return key.removesuffix(".") if key.endswith(".") else f"{key}.{mesh_zone}"


def key_of(text: str, mesh_labels: Collection[str], zone: str) -> str:
    """Convert a name that a user has typed to its key. `mesh_labels` are the name and the id of the mesh, and `zone` is
    this host's `dnsZone`. Raises `ValueError`, which says what is wrong."""
    text = text.strip()
    wildcard = WILDCARD if text.startswith(WILDCARD) else ""
    name = domain(text.removeprefix(wildcard))
    if "." not in text:
        return checked_key(name)

    mesh_zones = (f"{label}.{apex}" for label in mesh_labels for apex in (zone, DEFAULT_ZONE))
    for mesh_zone in mesh_zones:
        if name == mesh_zone:
            raise ValueError(f"is {wildcard}{name}, which is the whole zone of the mesh")
        if is_within(name, mesh_zone):
            return checked_key(wildcard + name.removesuffix(f".{mesh_zone}"))
    return checked_key(f"{wildcard}{name}.")


def checked_key(key: str) -> str:
    """Return `key` if it is in canonical form. Raises `ValueError` otherwise."""
    base = key.removeprefix(WILDCARD)
    is_external = key.endswith(".")
    canonical = f"{external_domain(base)}." if is_external else domain(base)
    if base != canonical:
        raise ValueError("is not written in lower case and ASCII")
    if not is_external and len(key) > MAX_INSIDE_LENGTH:
        raise ValueError(f"has more than {MAX_INSIDE_LENGTH} characters before the zone of the mesh")
    if not is_external and _SUBNET_HOST_LABEL.fullmatch(key.partition(".")[0]):
        raise ValueError("has the form that is reserved for the machines in shared subnets")
    return key
