"""Implements the DNS zone `smeg.`, with the names and overlay addresses of the members of this node's meshes.

The configuration may name another zone instead of `smeg`.

| Name | Records |
|---|---|
| `LABEL.MESH.smeg` | AAAA; TXT with the description |
| `LABEL.MESH.smeg`, while the mesh has IPv4 | A |
| `192-168-1-20.SITE.MESH.smeg` | A of a host in the shared subnet at the location SITE |
| `DEVICE.MESH.smeg`, `DEVICE.LABEL.MESH.smeg` | AAAA and A of a device; LABEL is its peer |
| `_SERVICE._PROTOCOL.LABEL.MESH.smeg` | SRV; TXT with the texts of the service |
| `_SERVICE._PROTOCOL.MESH.smeg` | SRV of all members that offer the service |
| a DNS record added by an admin, also in an external domain (`external_domains.py`) | AAAA and A of its target |
| the address of a member or device in `ip6.arpa` or `in-addr.arpa` | PTR |
| `ns.smeg`, `_ns.MESH.smeg` | this server's addresses |
| `_smeg-check-ANY.MESH.smeg`, also in an external domain | AAAA and A of this node (`resolver_checks.py`) |
| `LABEL._short.smeg` | CNAME to `LABEL.MESH.smeg`, if the single-label name means nothing else on this host |

Each `MESH.smeg` is a zone of its own, because other names that end in `smeg` or `internal` may belong to somebody else.
MESH is the id of a mesh, or its name if only one mesh of this node has that name. LABEL is the id, a DNS record, the
alias or the name of a member, in this order (`index.py`).

`Zone.find` looks a name up in the meshes that `zone_meshes.py` keeps. No other server is ever asked.

Each result names the *apex* of its zone. `_find_in_mesh` and its helpers, such as `_with_addresses`, put `self.apex`
(`smeg`) there only as a placeholder. `_find_by_name` and `_find_external` then replace it with the real apex.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from msgspec import Struct, field

from smeg.dns.named_mesh import NamedMesh
from smeg.dns.zone_meshes import APEX, SHORT_LABEL, Name, ZoneMeshes, dotted, is_check_name, reverse_name
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.util.replacing import replace

_REVERSE_IPV6: Name = ("ip6", "arpa")
_REVERSE_IPV4: Name = ("in-addr", "arpa")
_ADDRESS_LABELS = 32
"""Labels of an address in `ip6.arpa`: one for each hexadecimal digit."""
_PREFIX_LABELS = 16
_IPV4_ZONE_LABELS = 4
"""Labels of the zone of a mesh's /16: `B.A.in-addr.arpa`."""
_MAX_TXT_STRING = 255


class ServiceLocation(Struct, frozen=True):
    """The data of an SRV record."""

    port: int
    target: Name


class Texts(Struct, frozen=True):
    """The data of a TXT record."""

    strings: tuple[bytes, ...]


class Target(Struct, frozen=True):
    """The data of a CNAME, NS or PTR record."""

    name: Name


Data = IPv4Address | IPv6Address | ServiceLocation | Texts | Target


class LookupResult(Struct, frozen=True):
    apex: Name
    """The name of the zone that contains the name."""
    exists: bool = True
    """True also for an empty non-terminal: a name without records, but with names below it."""
    records: Mapping[str, tuple[Data, ...]] = field(default_factory=dict)
    """By type, such as `AAAA`."""
    additional: Mapping[Name, IPv6Address] = field(default_factory=dict)
    """The addresses of the names to which these records point."""
    cname: Name | None = None
    """The name whose records to use instead."""


class Zone(ZoneMeshes):
    """Answers lookups for a DNS server at `addresses`. `for_devices` gives 1:1 NAT addresses even for own subnets."""

    def __init__(
        self, addresses: Iterable[IPv4Address | IPv6Address], apex: Name = APEX, for_devices: bool = False
    ) -> None:
        super().__init__(apex, for_devices)
        self._server_records = _address_records(tuple(addresses))

    def find(self, name: Name) -> LookupResult | None:
        """The records of a name; None if the name is in no zone of this server."""
        if (mesh_id := self.mesh_of_external_name(name)) is not None:
            return self._find_external(mesh_id, name)
        if name[-len(self.apex) :] == self.apex:
            return self._find_by_name(name[: -len(self.apex)])
        if name[-len(_REVERSE_IPV6) :] == _REVERSE_IPV6:
            return self._reverse_ipv6(name[: -len(_REVERSE_IPV6)])
        if name[-len(_REVERSE_IPV4) :] == _REVERSE_IPV4:
            return self._reverse_ipv4(name)
        return None

    def reverse_zones(self, mesh: str) -> tuple[str, ...]:
        """The zones with the names of a mesh's addresses. Other networks may have the same private IPv4 addresses, so
        the zone for IPv4 belongs to the mesh only while this host routes these addresses into the mesh."""
        ipv6 = dotted(reverse_zone(overlay_prefix(mesh)))
        network = self._routed_ipv4.get(mesh)
        return (ipv6,) if network is None else (ipv6, dotted(_reverse_ipv4_zone(network)))

    def _find_external(self, mesh_id: str, name: Name) -> LookupResult | None:
        """Look up a name in an external domain that this host has accepted for a mesh. The mesh does not own the whole
        domain, so the apex is the name of the DNS record, or the parent of a check name."""
        mesh = self.started.get(mesh_id)
        if mesh is None:
            return None

        if is_check_name(name):
            parent = name[1:]
            return replace(self._with_addresses(mesh.own_addresses), apex=parent)

        record = self.external.find(dotted(name))
        if record is None or record.is_forwarded:  # Another DNS server answers for a split DNS domain.
            return None
        name_without_wildcard = tuple(record.base.split("."))
        return replace(self._with_addresses(mesh.addresses_of(record.target)), apex=name_without_wildcard)

    def _find_by_name(self, name: Name) -> LookupResult:
        match name:
            case ():
                return LookupResult(self.apex, records={"NS": (Target(self.nameserver_name),)})
            case ("ns",):
                return LookupResult(self.apex, records=self._server_records)
            case (last,) if last == SHORT_LABEL:
                return LookupResult(self.apex)
            case (label, last) if last == SHORT_LABEL:
                return self._short_name(label)

        in_mesh = name[:-1]
        mesh_label = name[-1]
        if (mesh := self._mesh_named(mesh_label)) is None:
            return LookupResult(self.apex, exists=False)
        return replace(self._find_in_mesh(mesh, in_mesh), apex=(mesh_label, *self.apex))

    def _short_name(self, label: str) -> LookupResult:
        mesh = self.started.get(self._short_names.get(label, ""))
        if mesh is not None and mesh.label_addresses(label):
            return LookupResult(self.apex, cname=(label, self._mesh_label(mesh), *self.apex))
        return LookupResult(self.apex, exists=False)

    def _find_in_mesh(self, mesh: NamedMesh, name: Name) -> LookupResult:
        """The order of precedence is: an admin's exact record, then members' names, then a wildcard record."""
        key = dotted(name)
        found = self._automatic_records(mesh, name)
        # `_automatic_records` has already resolved the admin's single-label records, through `label_addresses`.
        record = mesh.dns_records.covering(key) if len(name) > 1 else None
        if record is not None and (record.is_exact or not found.exists):
            found = self._with_addresses(mesh.addresses_of(record.target))

        sites = (site for site, _ in mesh.facts.sites.mapped_subnets)  # The locations of the subnets that have 1:1 NAT.
        if not found.exists and (key in mesh.dns_records.parents or key in sites):
            # Resolvers take NXDOMAIN to mean that there are no names below, either (RFC 8020).
            return LookupResult(self.apex)
        return found

    def _automatic_records(self, mesh: NamedMesh, name: Name) -> LookupResult:
        index = mesh.index
        match name:
            case ():
                return LookupResult(self.apex, records={"NS": (Target(("_ns", self._mesh_label(mesh), *self.apex)),)})
            case ("_ns",):
                return LookupResult(self.apex, records=self._server_records)
            case (_,) if is_check_name(name):
                return self._with_addresses(mesh.own_addresses)
            case (label,) if label in ("_tcp", "_udp"):
                return LookupResult(self.apex, exists=label.removeprefix("_") in index.protocols())
            case (label,):
                if keys := index.members_named(label):
                    return self._member_records(mesh, keys)
                return self._with_addresses(mesh.label_addresses(label))
            case (service, protocol) if protocol in ("_tcp", "_udp"):
                keys = index.providers_of((service[1:], protocol[1:]))
                return self._service_records(mesh, keys, (service, protocol), ("SRV",))
            case (protocol, label) if protocol in ("_tcp", "_udp"):
                services = (service for key in index.members_named(label) for service in index.services(key))
                return LookupResult(self.apex, exists=any(service.protocol == protocol[1:] for service in services))
            case (host, label):
                if address := mesh.subnet_host_address(host, site=label):
                    return LookupResult(self.apex, records={"A": (address,)})
                devices = index.devices_of(host, index.members_named(label))
                return self._with_addresses(mesh.device_addresses(devices))
            case (service, protocol, label):
                return self._service_records(mesh, index.members_named(label), (service, protocol), ("SRV", "TXT"))
        return LookupResult(self.apex, exists=False)

    def _with_addresses(self, addresses: tuple[IPv4Address | IPv6Address, ...]) -> LookupResult:
        return LookupResult(self.apex, exists=bool(addresses), records=_address_records(addresses))

    def _member_records(self, mesh: NamedMesh, keys: tuple[NodeKey, ...]) -> LookupResult:
        records = _address_records(mesh.member_addresses(keys))
        profiles = (mesh.index.members[key].record.profile for key in keys)
        descriptions = [profile.description.encode() for profile in profiles if profile.description]
        if descriptions:
            records["TXT"] = tuple(Texts(_txt_strings(text)) for text in dict.fromkeys(descriptions))
        return LookupResult(self.apex, records=records)

    def _service_records(
        self, mesh: NamedMesh, keys: tuple[NodeKey, ...], labels: tuple[str, str], kinds: tuple[str, ...]
    ) -> LookupResult:
        """The records of one service at the members `keys`. `labels` name the service, such as `("_http", "_tcp")`.
        `kinds` are the record types to return."""
        offers = []
        for key in keys:
            for service in mesh.index.services(key):
                if (f"_{service.name}", f"_{service.protocol}") == labels:
                    offers.append((key, service))
        if not offers:
            return LookupResult(self.apex, exists=False)

        zone = (self._mesh_label(mesh), *self.apex)
        member_labels = mesh.index.canonical_labels([key for key, _ in offers])
        host_names = {key: (label, *zone) for key, label in member_labels.items()}

        locations = []
        texts = []
        for key, service in offers:
            locations.append(ServiceLocation(service.port, host_names[key]))
            strings = tuple(text.encode() for text in service.text)
            texts.append(Texts(strings or (b"",)))  # A service without texts has one empty text (RFC 6763, 6.1).
        distinct_texts = tuple(dict.fromkeys(texts))

        by_kind: dict[str, tuple[Data, ...]] = {"SRV": tuple(locations), "TXT": distinct_texts}
        records = {kind: by_kind[kind] for kind in kinds}
        additional = {host_name: mesh.index.members[key].address for key, host_name in host_names.items()}
        return LookupResult(self.apex, records=records, additional=additional)

    def _reverse_ipv6(self, digits: Name) -> LookupResult | None:
        """Look up the labels before `ip6.arpa`: the hexadecimal digits of an address or a prefix, the last one first.
        The /64 of each mesh is a zone."""
        apex = (*digits[-_PREFIX_LABELS:], *_REVERSE_IPV6)
        mesh = self._mesh_with_ipv6_zone(apex)
        if mesh is None:
            return None

        is_apex = len(digits) == _PREFIX_LABELS
        if is_apex:
            return LookupResult(apex, records={"NS": (Target(self.nameserver_name),)})
        is_hex_digits = all(len(label) == 1 and label in "0123456789abcdef" for label in digits)
        if len(digits) > _ADDRESS_LABELS or not is_hex_digits:
            return LookupResult(apex, exists=False)

        number = int("".join(reversed(digits)), 16)
        is_whole_address = len(digits) == _ADDRESS_LABELS
        if is_whole_address:
            return self._ptr_record(mesh, IPv6Address(number), apex) or LookupResult(apex, exists=False)

        # An address prefix has no records, but exists if any address begins with it.
        missing_bits = 4 * (_ADDRESS_LABELS - len(digits))
        addresses = [member.address for member in mesh.index.members.values()]
        addresses += mesh.index.devices
        is_in_use = any(int(each) >> missing_bits == number for each in addresses)
        return LookupResult(apex, exists=is_in_use)

    def _mesh_with_ipv6_zone(self, apex: Name) -> NamedMesh | None:
        for mesh in self.started.values():
            if reverse_zone(overlay_prefix(mesh.id)) == apex:
                return mesh
        return None

    def _reverse_ipv4(self, name: Name) -> LookupResult | None:
        """Look up a whole name in `in-addr.arpa`. A mesh's /16 is a zone only while this host routes it into the mesh
        (see `reverse_zones`). Otherwise each address in use is a zone of its own."""
        apex = name[-_IPV4_ZONE_LABELS:]
        mesh = self._mesh_with_ipv4_zone(apex)
        if mesh is None:
            return self._ipv4_ptr_record(self.started.values(), name, apex=name)

        if name == apex:
            return LookupResult(apex, records={"NS": (Target(self.nameserver_name),)})
        if found := self._ipv4_ptr_record([mesh], name, apex):
            return found

        # The name of a /24 must not get NXDOMAIN, because there may be names below it (RFC 8020).
        is_address_prefix = len(name) == len(apex) + 1
        return LookupResult(apex, exists=is_address_prefix)

    def _mesh_with_ipv4_zone(self, apex: Name) -> NamedMesh | None:
        for mesh_id, network in self._routed_ipv4.items():
            if mesh_id in self.started and _reverse_ipv4_zone(network) == apex:
                return self.started[mesh_id]
        return None

    def _ipv4_ptr_record(self, meshes: Iterable[NamedMesh], name: Name, apex: Name) -> LookupResult | None:
        try:
            address = IPv4Address(dotted(name[: -len(_REVERSE_IPV4)][::-1]))
        except ValueError:
            return None
        for mesh in meshes:
            if found := self._ptr_record(mesh, address, apex):
                return found
        return None

    def _ptr_record(self, mesh: NamedMesh, address: IPv4Address | IPv6Address, apex: Name) -> LookupResult | None:
        if not (labels := mesh.labels_at(address)):
            return None
        target = Target((*labels, self._mesh_label(mesh), *self.apex))
        return LookupResult(apex, records={"PTR": (target,)})


@lru_cache(maxsize=64)
def reverse_zone(prefix: IPv6Network) -> Name:
    return reverse_name(prefix.network_address)[_ADDRESS_LABELS - _PREFIX_LABELS :]


def _reverse_ipv4_zone(network: IPv4Network) -> Name:
    return reverse_name(network.network_address)[-_IPV4_ZONE_LABELS:]


def _address_records(addresses: tuple[IPv4Address | IPv6Address, ...]) -> dict[str, tuple[Data, ...]]:
    records: dict[str, tuple[Data, ...]] = {
        "AAAA": tuple(address for address in addresses if address.version == 6),
        "A": tuple(address for address in addresses if address.version == 4),
    }
    return {kind: data for kind, data in records.items() if data}


def _txt_strings(text: bytes) -> tuple[bytes, ...]:
    return tuple(text[at : at + _MAX_TXT_STRING] for at in range(0, len(text), _MAX_TXT_STRING))
