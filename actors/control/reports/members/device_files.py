"""Computes what a device's wg-quick config file should contain now, and why an issued file has become stale.

A shared IPv4 subnet may have a mapped subnet (1:1 NAT). A file always routes the mapped subnets. With the option
`RANGES` it leaves out the real addresses, which could clash with the device's own LAN.

Serialised fields and messages call a mapped subnet `range`. `view.table` has the
mesh's members by key, and `view.facts.network` is its IPv4 network. `_ALL_MESHES` contains every mesh's IPv6 prefix.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from ipaddress import IPv6Network

from actors.control.reports.paths.plan_reports import applied_state
from actors.control.reports.routes.shares import ipv6_shares
from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.devices import FileTemplate
from smeg.documents.addresses import node_id, overlay_prefix
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import Device
from smeg.model.devices.files import MESH_DNS, RANGES, FileInputs, FileOptions
from smeg.model.devices.numbers import why_without_ipv4
from smeg.util.prefixes import ALL_MESHES, Network, collapse_networks, disjoint_from, is_within, parse_networks

_ALL_MESHES = IPv6Network(ALL_MESHES)
_EXPORTED_FILE_REASON = "its file is from `export --static`, and may lack DNS and newer subnets"


class DeviceFiles:
    """Compares the files of a mesh's devices with one snapshot of the mesh, and caches the networks for that."""

    def __init__(self, view: MeshView, own: NodeKey, zone: str) -> None:
        """`own` is this node, and `zone` its DNS suffix. The suffixes of other peers are not known."""
        self._view = view
        self._own = own
        self._domain = f"{view.name}.{zone}"
        self._missing: dict[tuple[NodeKey, FileInputs], list[Network]] = {}  # Most files of a peer are alike.

    def template(self) -> FileTemplate:
        """The parts of a new file that are the same for all devices of this node. Raises `LocalError`."""
        view = self._view
        applied = applied_state(self._view)
        subnets_of_others = view.routes.beyond if view.routes is not None else ()
        return {
            "mesh": view.reference,
            "name": view.display_name(self._own),
            "id": node_id(self._own),
            "address": view.address,
            "wireguard": wireguard_text(applied.public_key),
            "mtu": applied.mtu,
            "domain": self._domain,
            "ipv4_network": str(view.facts.network),
            "networks": _sorted_strings({*self._always_routed(self._own), *self._unmapped_subnets}),
            "without_range": _sorted_strings(self._unmapped_subnets),
            "shared_here": _sorted_strings((*self._ipv4_shared_by(self._own), *self._ipv6_shares.get(self._own, ()))),
            "shared_elsewhere": _sorted_strings(subnets_of_others),
            "private_ipv6": _sorted_strings(self._private_ipv6()),
            "port": applied.listen_port,
        }

    def stale_reasons(self, peer: NodeKey, device: Device, *, has_ipv4: bool) -> list[str]:
        """The reasons why a device needs a new file. `peer` is the peer that added the device."""
        details = device.details
        if details is None:
            return [_EXPORTED_FILE_REASON]
        ipv4_problem = None if has_ipv4 else why_without_ipv4(self._view.facts.network, device)
        changes = () if details.file is None else self._changes_since_issue(peer, details, details.file)
        return [reason for reason in (ipv4_problem, *changes) if reason]

    def _changes_since_issue(self, peer: NodeKey, details: DeviceDetails, file: FileInputs) -> Iterator[str]:
        options = file.options or FileOptions()
        uses_own_dns = peer == self._own and (not options.dns or MESH_DNS in options.dns)
        if uses_own_dns and file.domain != self._domain:
            yield f"the DNS domain is now {self._domain}, not {file.domain}"

        if (peer, file) not in self._missing:
            self._missing[peer, file] = self._missing_routes(peer, file)
        missing = self._missing[peer, file]
        if missing and not details.exit:
            yield f"its file has no route to {', '.join(map(str, missing))}"

        if not options.endpoint:
            yield from self._endpoint_change(peer, file.endpoint)
        if details.spare:
            yield from self._spare_peer_changes(NodeKey(details.spare), file)

    def _spare_peer_changes(self, spare: NodeKey, file: FileInputs) -> Iterator[str]:
        """A device has a second file for its spare peer."""
        if spare not in self._view.table:
            yield "its spare peer is no longer a member"
        elif str(self._view.table[spare].address) != file.spare_address:
            yield f"its spare peer {self._view.display_name(spare)} has another key"
        yield from self._endpoint_change(spare, file.spare_endpoint)

    def _endpoint_change(self, peer: NodeKey, endpoint: str) -> Iterator[str]:
        member = self._view.table.get(peer)
        if member is not None and endpoint not in map(str, member.record.wireguard):
            yield f"{member.record.name} is no longer at {endpoint}"

    def _missing_routes(self, peer: NodeKey, file: FileInputs) -> list[Network]:
        """The networks that a new file with the same options would have, and that this file lacks."""
        wanted = self._always_routed(peer)
        endpoint_hosts = file.endpoint_addresses
        if file.options is None:  # Release 1.3 stored no options.
            wanted += self._unmapped_subnets
            member = self._view.table.get(peer)  # The snapshot of the devices can lag behind that of the members.
            endpoint_hosts = tuple(each.host for each in member.record.wireguard) if member is not None else ()
        elif RANGES not in file.options.networks:
            wanted += (*self._unmapped_subnets, *self._ipv4_shared_by(peer))
        routable = disjoint_from(wanted, parse_networks(endpoint_hosts))
        allowed_ips = parse_networks(file.networks)
        return collapse_networks([each for each in routable if not is_within(each, allowed_ips)])

    def _always_routed(self, peer: NodeKey) -> list[Network]:
        """The mapped subnets and the IPv6 prefixes, without those inside the overlay's own networks."""
        facts = self._view.facts
        return disjoint_from((*facts.mapped_subnets.values(), *self._ipv6_prefixes(peer)), (facts.network, _ALL_MESHES))

    def _ipv6_prefixes(self, peer: NodeKey) -> list[IPv6Network]:
        """The shared IPv6 subnets. If `peer` is this node, also its routes other than the default route."""
        prefixes: list[IPv6Network] = []
        if peer == self._own:
            prefixes += [route.prefix for route in self._view.chosen_routes if route.prefix.prefixlen > 0]
        for shared in self._ipv6_shares.values():
            prefixes += shared
        return prefixes

    def _private_ipv6(self) -> list[Network]:
        """The parts of fd00::/8 that are in use: this mesh, bridged meshes and shared subnets."""
        view = self._view
        advertised = view.advertisements.advertisements if view.advertisements is not None else ()
        used = (overlay_prefix(view.id), *self._ipv6_prefixes(self._own), *advertised)
        return collapse_networks([prefix for prefix in used if prefix.subnet_of(_ALL_MESHES)])

    def _ipv4_shared_by(self, peer: NodeKey) -> list[Network]:
        facts = self._view.facts
        return disjoint_from((share.network for share in facts.shares.get(peer, ())), [facts.network])

    @cached_property
    def _unmapped_subnets(self) -> list[Network]:
        facts = self._view.facts
        shares = (share for of_member in facts.shares.values() for share in of_member)
        return disjoint_from((share.network for share in shares if share not in facts.mapped_subnets), [facts.network])

    @cached_property
    def _ipv6_shares(self) -> Mapping[NodeKey, Collection[IPv6Network]]:
        view = self._view
        by_member = {key: ipv6_shares(view, key) for key in view.facts.annexes if key in view.table}
        return {key: subnets for key, subnets in by_member.items() if subnets}


def _sorted_strings(networks: Iterable[Network]) -> list[str]:
    return sorted(map(str, networks))
