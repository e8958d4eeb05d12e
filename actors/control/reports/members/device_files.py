"""Computes what a device's wg-quick config file should contain now, and why an issued file has become stale.

A shared IPv4 subnet may have a mapped subnet (1:1 NAT). A file always routes the mapped subnets. With the option
`RANGES` it leaves out the real addresses, which could clash with the device's own LAN.

Serialised fields and messages call a mapped subnet `range`. `view.table` has the
mesh's members by key, and `view.facts.network` is its IPv4 network. `_ALL_MESHES` contains every mesh's IPv6 prefix.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from ipaddress import IPv4Network, IPv6Network

from actors.control.reports.paths.plan_reports import applied_state
from actors.control.reports.routes.shares import ipv6_shares
from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.devices import SECOND_DNS_REASON, FileTemplate, GuestRoutes
from smeg.documents.addresses import node_id, overlay_prefix
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.addressing.ipv4 import ALL_IPV4
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device
from smeg.model.devices.files import EVERYTHING, MESH_DNS, RANGES, FileInputs, FileOptions
from smeg.model.devices.numbers import why_without_ipv4
from smeg.model.membership.annex_table import authors
from smeg.model.routes.advertisement_labels import is_for_routes
from smeg.model.routes.load_balancing import OVERLAY_BITS, is_part_of_default
from smeg.model.settings.owners import GUEST, owners_of
from smeg.model.settings.reaches import ReachItem, destinations_in, subnets_in
from smeg.model.settings.tags import tags_of_device
from smeg.util.prefixes import (
    ALL_MESHES,
    Network,
    collapse_networks,
    disjoint_from,
    intersection,
    is_within,
    not_within,
    parse_networks,
)

_ALL_MESHES = IPv6Network(ALL_MESHES)
_EXPORTED_FILE_REASON = "its file is from `export --static`, and may lack DNS and newer subnets"
_Reach = frozenset[ReachItem] | None
"""The reach of a guest's device. None for any other device."""


class DeviceFiles:
    """Compares the files of a mesh's devices with one snapshot of the mesh, and caches the networks for that."""

    def __init__(self, view: MeshView, own: NodeKey, zone: str) -> None:
        """`own` is this node, and `zone` its DNS suffix. The suffixes of other peers are not known."""
        self._view = view
        self._own = own
        self._domain = f"{view.name}.{zone}"
        self._overlay = overlay_prefix(view.id)
        self._missing: dict[tuple[NodeKey, FileInputs, _Reach], list[Network]] = {}  # Most files of a peer are alike.

    def template(self) -> FileTemplate:
        """The parts of a new file that are the same for all devices of this node. Raises `LocalError`."""
        view = self._view
        applied = applied_state(self._view)
        subnets_of_others = view.routes.beyond if view.routes is not None else ()
        private_ipv6 = [prefix for prefix in self._ipv6_prefixes if prefix.subnet_of(_ALL_MESHES)]
        outside_meshes = not_within(self._always_routed, [_ALL_MESHES])
        return {
            "mesh": view.reference,
            "name": view.display_name(self._own),
            "id": node_id(self._own),
            "address": view.address,
            "wireguard": wireguard_text(applied.public_key),
            "mtu": applied.mtu,
            "domain": self._domain,
            "ipv4_network": str(view.facts.network),
            "networks": _sorted_strings({*outside_meshes, *self._unmapped_subnets}),
            "without_range": _sorted_strings(self._unmapped_subnets),
            "shared_here": _sorted_strings((*self._ipv4_shared_by(self._own), *self._ipv6_shares.get(self._own, ()))),
            "shared_elsewhere": _sorted_strings(subnets_of_others),
            "private_ipv6": _sorted_strings(collapse_networks([self._overlay, *private_ipv6])),
            "port": applied.listen_port,
        }

    def guest_routes(self, owner_ids: Iterable[str], destinations: Iterable[str]) -> GuestRoutes:
        """The routes for the reach of these owners, and for further destinations."""
        reach = [item for id_ in owner_ids for item in self._view.facts.settings.reaches.get(id_, ())]
        networks = self._networks_in({*destinations, *destinations_in(reach)})
        return {"networks": _sorted_strings(networks), "subnets": subnets_in(reach)}

    def routes_of(self, device: Device) -> list[Network] | None:
        """The AllowedIPs of a device's file. None if they were not recorded."""
        details = device.details
        if details is not None and details.exit:
            return parse_networks(EVERYTHING)
        if details is None or details.file is None:
            return None
        return [self._view.facts.network, self._overlay, *self._allowed_ips(details.file)]

    def stale_reasons(self, peer: NodeKey, device: Device, *, has_ipv4: bool) -> list[str]:
        """The reasons why a device needs a new file. `peer` is the peer that added the device."""
        details = device.details
        if details is None:
            return [_EXPORTED_FILE_REASON]
        ipv4_problem = None if has_ipv4 else why_without_ipv4(self._view.facts.network, device)
        changes = () if details.file is None else self._changes_since_issue(peer, device, details, details.file)
        return [reason for reason in (ipv4_problem, *changes) if reason]

    def _changes_since_issue(
        self, peer: NodeKey, device: Device, details: DeviceDetails, file: FileInputs
    ) -> Iterator[str]:
        options = file.options or FileOptions()
        reach = self._reach_of(peer, device)
        has_mesh_dns_by_default = reach is None or details.exit
        has_mesh_dns = MESH_DNS in options.dns if options.dns else has_mesh_dns_by_default
        if peer == self._own and has_mesh_dns and file.domain != self._domain:
            yield f"the DNS domain is now {self._domain}, not {file.domain}"

        if not details.exit:  # A full tunnel routes everything, and no release gave it a second DNS server.
            if not options.dns and self._is_before_2_0(file):
                yield SECOND_DNS_REASON
            inputs = peer, file, reach
            if inputs not in self._missing:
                self._missing[inputs] = self._missing_routes(*inputs)
            if missing := self._missing[inputs]:
                yield f"its file has no route to {', '.join(map(str, missing))}"

        if not options.endpoint:
            yield from self._endpoint_change(peer, file.endpoint)
        if details.spare:
            yield from self._spare_peer_changes(NodeKey(details.spare), file)

    def _spare_peer_changes(self, spare: NodeKey, file: FileInputs) -> Iterator[str]:
        if spare not in self._view.table:
            yield "its spare peer is no longer a member"
        elif str(self._view.table[spare].address) != file.spare_address:
            yield f"its spare peer {self._view.display_name(spare)} has another key"
        yield from self._endpoint_change(spare, file.spare_endpoint)

    def _endpoint_change(self, peer: NodeKey, endpoint: str) -> Iterator[str]:
        member = self._view.table.get(peer)
        if member is not None and endpoint not in map(str, self._view.endpoints_of(member)):
            yield f"{member.record.name} is no longer at {endpoint}"

    def _is_before_2_0(self, file: FileInputs) -> bool:
        return not is_within(self._overlay, parse_networks(file.networks))

    def _reach_of(self, peer: NodeKey, device: Device) -> _Reach:
        settings = self._view.facts.settings
        tags = tags_of_device(peer, device, settings.merged_states)
        if GUEST not in tags:
            return None
        return frozenset(item for owner in owners_of(tags) for item in settings.reaches.get(owner.id, ()))

    def _missing_routes(self, peer: NodeKey, file: FileInputs, reach: _Reach) -> list[Network]:
        """The networks that a new file with the same options would have, and that this file lacks."""
        wanted = [*self._always_routed]
        endpoint_hosts = file.endpoint_addresses
        if file.options is None:  # Release 1.3 stored no options.
            wanted += self._unmapped_subnets
            member = self._view.table.get(peer)  # The snapshot of the devices can lag behind that of the members.
            endpoint_hosts = tuple(each.host for each in member.record.wireguard) if member is not None else ()
        elif RANGES not in file.options.networks:
            wanted += (*self._unmapped_subnets, *self._ipv4_shared_by(peer), *self._shared_subnets_in(reach or ()))
        routable = disjoint_from(wanted, parse_networks(endpoint_hosts))
        if reach is not None:
            routable = intersection(routable, self._networks_in(destinations_in(reach)))
        return collapse_networks(not_within(routable, self._allowed_ips(file)))

    def _allowed_ips(self, file: FileInputs) -> list[Network]:
        """The networks that a file routes, apart from the mesh's IPv4 network."""
        recorded = parse_networks(file.networks)
        if not self._is_before_2_0(file):
            return recorded
        # Such a file has an unrecorded `fd00::/8`, unless `RANGES` or an endpoint has kept that out.
        chosen = file.options.networks if file.options is not None else ()
        if RANGES in chosen and ALL_MESHES not in chosen:
            return recorded
        return [*recorded, *disjoint_from([_ALL_MESHES], parse_networks(file.endpoint_addresses))]

    def _shared_subnets_in(self, reach: Iterable[ReachItem]) -> list[Network]:
        """The IPv4 networks that a reach names by their real addresses, as far as members share them."""
        facts = self._view.facts
        shared = collapse_networks([share.network for of_member in facts.shares.values() for share in of_member])
        named = parse_networks(subnets_in(reach))
        return not_within([each for each in named if is_within(each, shared)], [facts.network])

    def _networks_in(self, destinations: Collection[str]) -> list[Network]:
        """The networks that a guest's file may route: the subnets and bridged meshes among these destinations of her
        reach, and the networks at its sites."""
        if "all" in destinations:
            return parse_networks(EVERYTHING)
        facts = self._view.facts
        named = parse_networks(destinations)
        found = [*named]
        for router, shares in facts.shares.items():
            for share in shares:
                is_at_site = f"site:{share.site}" in destinations
                if is_at_site:
                    found += (share.network, *self._ipv6_shares.get(router, ()))
                is_named = any(map(share.network.overlaps, named))
                if (is_at_site or is_named) and share in facts.mapped_subnets:
                    found.append(facts.mapped_subnets[share])
        return found

    @cached_property
    def _always_routed(self) -> list[Network]:
        """The mapped subnets and the IPv6 prefixes, without those inside the mesh's own networks."""
        facts = self._view.facts
        networks: list[Network] = [*facts.mapped_subnets.values(), *self._ipv6_prefixes]
        return not_within(networks, [facts.network])

    @cached_property
    def _ipv6_prefixes(self) -> list[IPv6Network]:
        """The bridged meshes and the shared IPv6 subnets, even while their routers are offline."""
        of_others = self._view.routes
        own = self._view.advertisements
        prefixes = {prefix for shared in self._ipv6_shares.values() for prefix in shared}
        if of_others is not None:
            prefixes.update(of_others.offered_meshes, of_others.offered_subnets)
            # The offers lack this node's other meshes, to which another member may be the bridge.
            parts_of_meshes = (route.prefix for route in (*of_others.routes, *of_others.own_routes) if route.overlay)
            prefixes.update(part.supernet(new_prefix=min(OVERLAY_BITS, part.prefixlen)) for part in parts_of_meshes)
        if own is not None:
            prefixes.update(own.advertisements, own.withheld, own.unserved)
        ipv6 = (prefix for prefix in prefixes if not (is_part_of_default(prefix) or prefix.subnet_of(ALL_IPV4)))
        # Unlike in IPv4, members refuse a subnet that contains the mesh's network.
        return [prefix for prefix in ipv6 if not prefix.overlaps(self._overlay)]

    def _ipv4_shared_by(self, peer: NodeKey) -> list[IPv4Network]:
        facts = self._view.facts
        return not_within((share.network for share in facts.shares.get(peer, ())), [facts.network])

    @cached_property
    def _unmapped_subnets(self) -> list[IPv4Network]:
        facts = self._view.facts
        shares = (share for of_member in facts.shares.values() for share in of_member)
        return not_within((share.network for share in shares if share not in facts.mapped_subnets), [facts.network])

    @cached_property
    def _ipv6_shares(self) -> Mapping[NodeKey, Collection[IPv6Network]]:
        view = self._view
        advertisers = authors(view.facts.annexes, is_for_routes)
        by_member = {key: ipv6_shares(view, key) for key in advertisers if key in view.table}
        return {key: subnets for key, subnets in by_member.items() if subnets}


def _sorted_strings(networks: Iterable[Network]) -> list[str]:
    return sorted(map(str, networks))
