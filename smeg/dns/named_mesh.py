"""Looks up the names and addresses of one mesh for the DNS zone, from the latest state of its members and routes.

A DNS record targets a member, a bridged address, or a `SubnetHost` in a shared subnet. A *site* labels that subnet,
and has a mapped subnet (1:1 NAT), through which the host is reachable even if its real address is ambiguous.
IPv6 addresses come first in every tuple. IPv4 addresses are *shown* (served) only if all members are to have one.
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from smeg import messages as m
from smeg.dns.index import MeshNames
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.model.addressing.ipv4 import ALL_IPV4, mapped
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.load_balancing import is_part_of_default
from smeg.model.settings.dns_records import DnsRecord, DnsRecords, RecordTarget, SubnetHost


class NamedMesh:
    """One mesh as the DNS zone sees it: its latest state and routes, and the index of its labels."""

    def __init__(self, mesh_id: str, for_devices: bool = False) -> None:
        """With `for_devices`, even this node's own subnets get mapped addresses, because devices are outside them."""
        self.id = mesh_id
        self.name = ""  # The zone sets this and the next two when the mesh starts, before any lookup.
        self.interface = ""
        self.own_address = ""
        self.facts = MeshFacts.without_documents(mesh_id)
        self.routing = m.RoutesChanged(mesh_id, ())
        self.has_routing = False
        self._for_devices = for_devices
        self.index = MeshNames()

    def set_facts(self, facts: MeshFacts) -> bool:
        """Replace the mesh's state. Returns whether members, devices or addresses have changed."""
        before = self.facts
        self.facts = facts
        self.index.dns_records = self.dns_records.labels
        changed = self.index.set_members(facts.members)
        changed |= self.index.devices.replace_all(facts.devices, facts.device_tenures)
        changed |= before.bridged_targets != facts.bridged_targets
        old_addressing = (before.network, before.shown_host_numbers, before.sites)
        return changed or old_addressing != (facts.network, facts.shown_host_numbers, facts.sites)

    @property
    def dns_records(self) -> DnsRecords:
        return self.facts.settings.dns_records

    @property
    def networks(self) -> tuple[IPv6Network, IPv4Network]:
        return overlay_prefix(self.id), self.facts.network

    @property
    def own_addresses(self) -> tuple[IPv4Address | IPv6Address, ...]:
        ipv6 = IPv6Address(self.own_address)
        ipv4 = self.routing.address
        return (ipv6,) if ipv4 is None else (ipv6, ipv4.ip)

    def member_addresses(self, keys: tuple[NodeKey, ...]) -> tuple[IPv4Address | IPv6Address, ...]:
        ipv6 = (self.index.members[key].address for key in keys)
        ipv4 = filter(None, map(self.facts.shown_ipv4, keys))
        return (*ipv6, *ipv4)

    def device_addresses(self, devices: tuple[IPv6Address, ...]) -> tuple[IPv4Address | IPv6Address, ...]:
        return (*devices, *filter(None, map(self.facts.device_ipv4.get, devices)))

    def subnet_host_address(self, label: str, site: str) -> IPv4Address | None:
        """The mapped address for a label such as `192-168-1-20`, which is the host 192.168.1.20 at `site`."""
        try:
            address = IPv4Address(label.replace("-", "."))
        except ValueError:
            return None
        return self.facts.sites.mapped_address(SubnetHost(site, address))

    def label_addresses(self, label: str) -> tuple[IPv4Address | IPv6Address, ...]:
        """The addresses of the members, the subnet host or the devices to which a label resolves."""
        if keys := self.index.members_named(label):
            return self.member_addresses(keys)
        if (record := self.dns_records.labels.get(label)) is not None:
            return self.addresses_of(record.target)
        return self.device_addresses(self.index.devices_named(label))

    def labels_at(self, address: IPv4Address | IPv6Address) -> tuple[str, ...]:
        """The labels that identify the member or device with this address. Empty if there is none."""
        key = self.index.members.at(address) if isinstance(address, IPv6Address) else self._member_at(address)
        if key is not None:
            return (self.index.canonical(key),)
        if isinstance(address, IPv6Address):
            return self.index.device_labels(address)
        for device, ipv4 in self.facts.device_ipv4.items():
            if ipv4 == address:
                return self.labels_at(device)
        return ()

    def _member_at(self, address: IPv4Address) -> NodeKey | None:
        """Several members may claim a host number, the offset in the mesh's IPv4 network. DNS shows one at most."""
        host_number = int(address) - int(self.facts.network.network_address)
        claimants = self.facts.numbers.publishers.get(host_number, ())
        return next((key for key in claimants if key in self.facts.shown_host_numbers), None)

    def addresses_of(self, target: RecordTarget) -> tuple[IPv4Address | IPv6Address, ...]:
        """The addresses for an answer. Empty if the member or the bridge is gone, or the subnet is not shared."""
        if isinstance(target, IPv6Address):
            return (target,) if target in self.facts.bridged_targets else ()
        if not isinstance(target, SubnetHost):
            return self.member_addresses((target,)) if target in self.index.members else ()
        address = target.address if self.is_reached_directly(target) else self.facts.sites.address_of(target)
        return () if address is None else (address,)

    def is_local(self, target: RecordTarget) -> bool:
        """Whether the target is this node, a service that it serves to itself, or in a subnet that it shares."""
        if isinstance(target, IPv6Address):
            return False
        if isinstance(target, SubnetHost):
            served = (service for service in self.routing.service_addresses if service.record.target == target)
            if any(map(self.routing.uses_own_offer, served)):
                return True
            return any(each.site == target.site and target.address in each.network for each in self.routing.shares)
        return target in self.index.members and str(self.index.members[target].address) == self.own_address

    def is_own_name(self, label: str) -> bool:
        own_keys = filter(self.is_local, self.index.members_named(label))
        return any(self.index.members[key].record.name == label for key in own_keys)

    def is_reached_directly(self, target: RecordTarget) -> bool:
        """Whether those who query this zone reach the target without the mesh."""
        return not self._for_devices and self.is_local(target)

    def server_addresses(self, server: RecordTarget) -> tuple[IPv4Address | IPv6Address, ...]:
        """The addresses at which this node queries a DNS server. Empty while the mesh has no route there, because an
        exit node would then send the query to the internet."""
        if not isinstance(server, SubnetHost | IPv6Address):
            return () if self.index.is_pruned(server) else self.addresses_of(server)
        if isinstance(server, SubnetHost) and self.is_local(server):
            return (server.address,)
        return tuple(filter(self.has_route_to, self.addresses_of(server)))

    def has_route_to(self, address: IPv4Address | IPv6Address) -> bool:
        """Whether the mesh has a route to an address, other than the default route of an exit node."""
        if isinstance(address, IPv4Address):
            shared = (each.prefix for each in self.routing.ipv4 if each.prefix != ALL_IPV4)
            as_ipv6_prefix = mapped(IPv4Network(address))
            return any(map(as_ipv6_prefix.subnet_of, shared))
        prefixes = (each.prefix for each in self.routing.routes if not is_part_of_default(each.prefix))
        return any(address in each for each in (overlay_prefix(self.id), *prefixes))

    def to_mapped_address(self, domain: DnsRecord, address: IPv4Address) -> IPv4Address:
        """Translate an address from a split DNS answer into the mapped subnet of the first site that covers it. It does
        not matter which of the domain's servers has answered."""
        server_sites = (site for each in domain.servers for site in self.facts.sites_of(each.host))
        sites = [domain.forwarding.site] if domain.forwarding.site else server_sites
        for site in sites:
            host = SubnetHost(site, address)
            if self.is_reached_directly(host):
                return address
            if (translated := self.facts.sites.mapped_address(host)) is not None:
                return translated
        return address
