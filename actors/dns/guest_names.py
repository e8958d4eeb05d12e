"""Limits the DNS zone of a guest's device to the names of what it may reach, by its owner's reach or an access rule.

Any other name is in no zone for her, like one that does not exist. The peer decides this for each query, whatever the
device's file says, so older files are limited too.
"""

from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_network

from smeg.acl.access import DNS, Access
from smeg.acl.crossings import services_across
from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import Kind, Network, known_entities
from smeg.acl.services import EVERYTHING, Service, Services, intersection
from smeg.acl.verdicts import Evaluator, Side
from smeg.dns.named_mesh import NamedMesh
from smeg.dns.zone import LookupResult, ServiceLocation, Target, Zone
from smeg.dns.zone_meshes import Name
from smeg.documents.addresses import host_prefix, overlay_prefix
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.dns_records import DnsRecord
from smeg.util.replacing import replace

type Address = IPv4Address | IPv6Address
_MAX_CACHED_ADDRESSES = 1024


class GuestZone:
    """The part of `zone` that the device with the IPv6 address `device` sees. It is valid until the zone changes."""

    def __init__(self, zone: Zone, mesh: str, device: IPv6Address) -> None:
        self._zone = zone
        self._mesh = mesh
        self._facts = zone.started[mesh].facts
        self._device = host_prefix(device)
        self._services_at = lru_cache(_MAX_CACHED_ADDRESSES)(self._find_services)

    def find(self, name: Name) -> LookupResult | None:
        """Like `Zone.find`, but None for a name that leads to nothing that she may reach."""
        found = self._zone.find(name)
        if found is None:
            return None
        if found.cname is not None:
            return found if self.find(found.cname) else None
        if "NS" in found.records:
            return found if found.apex in self._own_zones() else None
        match found.records.get("PTR"):
            case (Target(target),):
                return found if self.find(target) else None
        return self._open_services(name, found) if "SRV" in found.records else self._reached_addresses(found)

    def may_learn(self, address: Address) -> bool:
        """Whether she may get this address from a split DNS server: it is a public one, or she may reach it."""
        side = _owner(self._facts, ip_network(address))
        return (side is None and address.is_global) or bool(self._services_at(address))

    def may_query(self, mesh: NamedMesh, domain: DnsRecord) -> bool:
        """Whether she could ask the server of a split DNS domain herself."""
        return any(intersection(self._services_at(each), DNS) for each in mesh.addresses_of(domain.target))

    def _own_zones(self) -> list[Name]:
        return [tuple(each.split(".")) for each in self._zone.mesh_zones(self._mesh)]

    def _reached_addresses(self, found: LookupResult) -> LookupResult | None:
        """This leaves out a member's description, which is meant for members."""
        records = {}
        for kind in ("AAAA", "A"):
            addresses = (each for each in found.records.get(kind, ()) if isinstance(each, IPv4Address | IPv6Address))
            if reached := tuple(filter(self._services_at, addresses)):
                records[kind] = reached
        return replace(found, records=records) if records else None

    def _open_services(self, name: Name, found: LookupResult) -> LookupResult | None:
        locations = []
        for each in found.records["SRV"]:
            assert isinstance(each, ServiceLocation)
            service = Service("tcp" if name[1] == "_tcp" else "udp", each.port, each.port)
            if intersection(self._services_at(found.additional[each.target]), (service,)):
                locations.append(each)
        if len(locations) == len(found.records["SRV"]):
            return found
        if not locations:
            return None
        # The texts do not say which provider they are from.
        additional = {each.target: found.additional[each.target] for each in locations}
        return replace(found, records={"SRV": tuple(locations)}, additional=additional)

    def _find_services(self, address: Address) -> Services:
        destination = ip_network(address)
        source = _owner(self._facts, self._device)
        if source is None or source.index is None:
            return ()
        if (owner := _owner(self._facts, destination)) is not None:
            return _allowed(self._facts, source, owner)
        if isinstance(address, IPv4Address):
            return ()  # Bridges carry only IPv6.

        services = services_across(self._facts.derive(_access), source.index, destination)
        for other in self._zone.started.values():
            if address in overlay_prefix(other.id):
                services = intersection(services, self._allowed_in(other.facts, destination))
        return services

    def _allowed_in(self, bridged: MeshFacts, destination: Network) -> Services:
        """The rules of a bridged mesh know her only by her address."""
        owner = _owner(bridged, destination)
        source, *_ = bridged.derive(_evaluator).sides_at(self._device, is_source=True)
        return () if owner is None else _allowed(bridged, source, owner)


def _owner(facts: MeshFacts, address: Network) -> Side | None:
    """The member, device or shared subnet that has this address."""
    sides = facts.derive(_evaluator).sides_at(address, is_source=False)
    return next((each for each in sides if each.entity.kind is not Kind.INTERNET), None)


def _allowed(facts: MeshFacts, source: Side, destination: Side) -> Services:
    verdict = facts.derive(_evaluator).verdict(source, destination, EVERYTHING)
    return verdict.reached if verdict.allowed else ()  # Her peer's DNS alone does not make it a destination.


def _access(facts: MeshFacts) -> Access:
    return effective_rules(facts).access(known_entities(facts))


def _evaluator(facts: MeshFacts) -> Evaluator:
    return Evaluator(facts.derive(_access), ())
