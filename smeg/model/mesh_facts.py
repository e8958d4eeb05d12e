"""Derives and caches the state that follows from a mesh's signed documents: IPv4 addresses, devices and shared subnets.

The Membership actor publishes a new `MeshFacts` after each change or expiry. All actors of a node share that object,
and each property is computed lazily, once. Properties depend only on the immutable fields, so concurrent threads get
equal results. Results must not be mutated.

An *annex* is a labelled document in which a member publishes further data. A *listing* is a device together with a peer
that lists it. A *tenure* ranks permanent machines above temporary ones in a conflict (`precedence.py`).
"""

from collections.abc import Callable, Mapping
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from math import inf
from typing import cast

from msgspec import Struct, field

from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.model.addressing.host_numbers import HostNumbers
from smeg.model.devices import device_list, evictions
from smeg.model.devices.device_list import Listing
from smeg.model.devices.numbers import device_addresses
from smeg.model.membership.annex_table import Annexes, AnnexTable, annexes_with_label
from smeg.model.membership.members import Members
from smeg.model.membership.precedence import Tenure, tenure_of
from smeg.model.routes.advertisement_labels import bridged_networks
from smeg.model.routes.shares import (
    Share,
    allowed_shares,
    held_mapped_subnet,
    is_ipv4_wanted,
    mapped_subnet_holders,
)
from smeg.model.routes.site_order import RouterRanks, first_sites, router_ranks
from smeg.model.routes.sites import Sites
from smeg.model.service_permissions import ServicePermissions
from smeg.model.settings.dns_records import DnsRecord, DnsRecords, RecordTarget, SubnetHost
from smeg.model.settings.member_tags import MemberTags
from smeg.model.settings.merged_state import NO_CLOCK
from smeg.model.settings.owners import GUEST
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.model.settings.settings_in_force import ProposedNames, SettingsInForce
from smeg.model.settings.tags import NONE, awaits_guest_tag, tags_of_device, tags_of_membership
from smeg.util.latest_results import LatestResults
from smeg.util.replacing import replace


class MeshFacts(Struct, frozen=True, eq=False, dict=True):
    """A snapshot of a mesh's state. A successor from `replace` shares the unchanged fields, and not the caches."""

    settings: SettingsInForce
    members: Members
    """Without the ephemeral members that this node considers dead."""
    annexes: Annexes
    """Includes the annexes of former members."""
    wall: int
    """The time by which expiries are judged, in seconds since 1970."""
    latest: LatestResults = field(default_factory=LatestResults)
    """Shared with all successors, for the properties that are computed incrementally."""
    removed_admins: evictions.RemovedAdmins = ()
    awaits_guest: bool = False
    """Whether a guest may appear at any moment, as with an open invitation. Only set while there are no `guests`."""

    @classmethod
    def without_documents(cls, mesh: str) -> MeshFacts:
        return cls(SettingsInForce(mesh, {}, NO_CLOCK), Members(), AnnexTable(), 0)

    def with_names(self, records: Mapping[str, DnsRecord], services: Mapping[str, ServiceAddress]) -> MeshFacts:
        """The facts as they would be with these DNS records and services, for a preview."""
        proposed = ProposedNames(DnsRecords(records.values()), dict(sorted(services.items())))
        return replace(self, settings=replace(self.settings, proposed=proposed))

    def derive[T](self, function: Callable[[MeshFacts], T]) -> T:
        """The result of `function(self)`, computed once. This is a cached property for the layers above."""
        if function not in self._derived:
            self._derived[function] = function(self)
        return cast("T", self._derived[function])

    @cached_property
    def _derived(self) -> dict[object, object]:
        return {}

    @property
    def mesh(self) -> str:
        return self.settings.mesh

    @property
    def network(self) -> IPv4Network:
        return self.settings.ipv4.network

    @cached_property
    def has_ipv4_for_all(self) -> bool:
        """Whether all members have an IPv4 address. Otherwise only exit nodes and their users do."""
        if self.settings.ipv4.for_all or self.settings.service_addresses:
            return True
        return is_ipv4_wanted(self.members, self.annexes)

    @cached_property
    def numbers(self) -> HostNumbers:
        """The host numbers (offsets in `network`) that nodes have published. Those in `kept` have lost no conflict."""
        return self.latest.advance(HostNumbers, lambda earlier: earlier.after(self.members, self.annexes))

    @property
    def shown_host_numbers(self) -> Mapping[NodeKey, int]:
        """The host numbers of the members whose IPv4 addresses are shown to users and in DNS."""
        return self.numbers.kept if self.has_ipv4_for_all else {}

    def shown_ipv4(self, member: NodeKey) -> IPv4Address | None:
        number = self.shown_host_numbers.get(member)
        return self.network[number] if number else None

    @cached_property
    def service_permissions(self) -> ServicePermissions:
        return ServicePermissions(self.network, self.settings.service_addresses.values())

    @cached_property
    def served_addresses(self) -> Mapping[NodeKey, set[IPv6Network]]:
        return self.service_permissions.addresses()

    @cached_property
    def shares(self) -> Mapping[NodeKey, tuple[Share, ...]]:
        """The IPv4 subnets and service addresses that each member shares, as far as it may."""
        return allowed_shares(self.members, self.annexes, self.service_permissions.may_share)

    @cached_property
    def router_ranks(self) -> RouterRanks:
        return router_ranks(self.members, self.annexes, self.shares)

    def sites_of(self, host: RecordTarget) -> list[str]:
        """The site (named location) of a host in a shared subnet, or the sites at which a member shares subnets."""
        if isinstance(host, SubnetHost):
            return [host.site]
        if isinstance(host, IPv6Address):
            return []
        return [each.site for each in self.shares.get(host, ())]

    @cached_property
    def mapped_subnets(self) -> Mapping[Share, IPv4Network]:
        """For each shared subnet, its mapped subnet (1:1 NAT), unless another site has won that."""
        holders = mapped_subnet_holders(self.shares)
        mapped_subnets: dict[Share, IPv4Network] = {}
        for of_member in self.shares.values():
            for share in of_member:
                if found := held_mapped_subnet(self.network, share, holders):
                    mapped_subnets[share] = found
        return mapped_subnets

    @cached_property
    def sites(self) -> Sites:
        """The mapped subnets by location, and the addresses of the services."""
        mapped = (share for of_member in self.shares.values() for share in of_member if share in self.mapped_subnets)
        permanent_last = sorted(mapped, key=lambda share: -share.tenure)  # The last share of a location wins.
        mapped_subnets = {share.location: self.mapped_subnets[share] for share in permanent_last}

        # A service keeps its address without a healthy provider, because nginx does not start if a name is unknown.
        held = set(mapped_subnets.values())
        for network, service in self.service_permissions.holders.items():
            if network not in held:
                mapped_subnets[service.name, network] = network
        return Sites(mapped_subnets, first_sites(self.shares, self.router_ranks))

    @cached_property
    def _bridged_networks(self) -> frozenset[IPv6Network]:
        of_members = (annexes for key, annexes in self.annexes.items() if key in self.members)
        return frozenset(network for annexes in of_members for network in bridged_networks(annexes))

    def is_bridged(self, address: IPv6Address) -> bool:
        """Whether a member, even an offline one, advertises a route to this address through another mesh."""
        return any(address in network for network in self._bridged_networks)

    @cached_property
    def bridged_targets(self) -> frozenset[IPv6Address]:
        """The addresses in DNS records to which a bridge leads."""
        targets = (record.target for record in self.settings.dns_records.by_key.values())
        return frozenset(each for each in targets if isinstance(each, IPv6Address) and self.is_bridged(each))

    @cached_property
    def listings_with_evicted(self) -> Mapping[bytes, list[Listing]]:
        """For the key of each device that has not expired, the peers that list it, even if an admin has evicted it."""
        return device_list.listings(self.members, self.annexes, self.wall)

    @cached_property
    def evicted_devices(self) -> frozenset[bytes]:
        """The keys of the devices that are evicted, by a setting or by an annex."""
        by_annexes = evictions.evicted_by_annexes(self.mesh, self.members, self.annexes, self.wall, self.removed_admins)
        return self.settings.evicted_devices | by_annexes

    @cached_property
    def listings(self) -> Mapping[bytes, list[Listing]]:
        """By key, the valid devices and the peers that list them. One whose restriction has ended is disabled."""
        valid: dict[bytes, list[Listing]] = {}
        for key, listings in self.listings_with_evicted.items():
            if key not in self.evicted_devices:
                valid[key] = [(peer, self.settings.disabled_past_end(device, self.wall)) for peer, device in listings]
        return valid

    @cached_property
    def devices(self) -> Mapping[IPv6Address, Listing]:
        """All valid devices by address, each with the peer that serves it now."""
        return device_list.by_address(self.mesh, self.listings, self.members, self.annexes)

    @cached_property
    def member_tags(self) -> MemberTags:
        return self.latest.advance(MemberTags, lambda earlier: earlier.after(self.members, self.settings.merged_states))

    def tags_of(self, member: Member) -> frozenset[str]:
        """The tags of any node, also of one that is absent from `members`."""
        if self.members.table.get(member.key) is member:
            return self.member_tags.by_member.table.get(member.key) or NONE
        return tags_of_membership(member.certified, self.settings.merged_states)

    @property
    def guest_members(self) -> Mapping[NodeKey, IPv6Address]:
        """The members with the tag `guest`, and their overlay addresses."""
        return self.member_tags.guests

    @cached_property
    def announced_guests(self) -> frozenset[IPv6Address]:
        """The devices that are guests only by the word of their peer, until their tags arrive."""
        found = set()
        for address, (peer, device) in self.devices.items():
            if awaits_guest_tag(device.primary_peer or peer, device, self.settings.merged_states):
                found.add(address)
        return frozenset(found)

    @cached_property
    def guests(self) -> frozenset[IPv6Address]:
        """The overlay addresses of the members and devices with the tag `guest`, and of the `announced_guests`."""
        found = {*self.guest_members.values(), *self.announced_guests}
        for address, (peer, device) in self.devices.items():
            if GUEST in tags_of_device(device.primary_peer or peer, device, self.settings.merged_states):
                found.add(address)
        return frozenset(found)

    @cached_property
    def guest_devices(self) -> Mapping[IPv4Address | IPv6Address, IPv6Address]:
        """By each of its addresses, the IPv6 address of every device that is a guest, or whose peer is one."""
        found: dict[IPv4Address | IPv6Address, IPv6Address] = {}
        for address, (peer, _) in self.devices.items():
            if address in self.guests or peer in self.guest_members:
                found[address] = address
                if address in self.device_ipv4:
                    found[self.device_ipv4[address]] = address
        return found

    @property
    def expects_guests(self) -> bool:
        return bool(self.guests) or self.awaits_guest

    @cached_property
    def device_ipv4(self) -> Mapping[IPv6Address, IPv4Address]:
        return device_addresses(self.network, self.devices, self.device_tenures, self.settings.moved_addresses)

    @cached_property
    def device_tenures(self) -> Mapping[IPv6Address, Tenure]:
        return {address: self.tenure_of_device(*listing) for address, listing in self.devices.items()}

    def tenure_of_device(self, peer: NodeKey, device: device_list.Device) -> Tenure:
        """The weaker (higher) of the device's own tenure and that of its primary peer."""
        has_expiry = device.expires < device_list.NEVER or self.settings.restriction_of_device(device).ends is not None
        own = Tenure.TEMPORARY_DEVICE if has_expiry else Tenure.PERMANENT
        return max(own, tenure_of(self.members[device.primary_peer or peer]))

    @cached_property
    def validity(self) -> tuple[float, float]:
        """The half-open interval in which this state is valid, in seconds since 1970. Both bounds are expiries: of a
        device, of the admin's certificate in an eviction, or of a member's former address."""
        device_expiries = [device.expires for device in device_list.listed_by_anybody(self.annexes)]
        device_expiries += [each.ends for each in self.settings.device_restrictions.values() if each.ends is not None]

        eviction_annexes = annexes_with_label(self.annexes, evictions.LABEL)
        admin_expiries: list[float] = []
        for node, annex in eviction_annexes.items():
            if node in self.members:
                _, expires = evictions.read_evictions(self.mesh, annex.body)
                admin_expiries.append(expires)

        former_keys = (self.members[key].certified.former for key in self.members.rekeyed)
        address_expiries = [former.until for former in former_keys if former is not None]

        expiries = [*device_expiries, *admin_expiries, *address_expiries]
        past = (each for each in expiries if each <= self.wall)
        future = (each for each in expiries if self.wall < each < device_list.NEVER)
        return max(past, default=-inf), min(future, default=inf)

    def is_valid_at(self, wall: int) -> bool:
        begin, end = self.validity
        return begin <= wall < end

    def at(self, wall: int) -> MeshFacts:
        """The state at this time. Usually that is the same object."""
        return self if self.is_valid_at(wall) else replace(self, wall=wall)
