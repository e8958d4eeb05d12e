"""The contents that a file for a device should have now, and the reasons why an earlier file is no longer true."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cached_property
from ipaddress import IPv4Network, IPv6Network, collapse_addresses, ip_address, ip_network

from smeg.answers.mesh_view import MeshView
from smeg.answers.plan_reports import applied_plan
from smeg.answers.shares import ipv6_shares
from smeg.commands.devices import FileTemplate
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.interface.wg_quick import ALL_MESHES
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.files import MAX_NETWORKS, FileFacts
from smeg.model.devices.numbers import why_without_ipv4
from smeg.model.devices.static_clients import StaticClient
from smeg.model.shares import held_range, holders, shares

Network = IPv4Network | IPv6Network
_ALL_MESHES = IPv6Network(ALL_MESHES)
_FROM_EXPORT = "its file is from `export --static`, and may lack names and later networks"


class DeviceFiles:
    def __init__(self, view: MeshView, own: NodeKey, zone: str) -> None:
        """`zone` is the DNS zone of this node. Those of other peers are not known."""
        self._view = view
        self._own = own
        self._domain = f"{view.name}.{zone}"

    def template(self) -> FileTemplate:
        """The parts of a new file that are the same for all devices of this node. Raises `LocalError`."""
        view, plan = self._view, applied_plan(self._view)
        return {
            "mesh": view.reference,
            "name": view.display_name(self._own),
            "id": node_id(self._own),
            "address": view.address,
            "wireguard": wireguard_text(plan.public_key),
            "mtu": plan.mtu,
            "domain": self._domain,
            "ipv4_network": str(view.ipv4.network),
            "networks": list(map(str, self._networks(self._own)[:MAX_NETWORKS])),
        }

    def outdated(self, peer: NodeKey, client: StaticClient, has_ipv4: bool) -> list[str]:
        """The reasons why a device needs a new file. `peer` has added it."""
        details = client.details
        if details is None:
            return [_FROM_EXPORT]
        lost = "" if has_ipv4 else why_without_ipv4(self._view.ipv4.network, client)
        others = () if details.file is None else self._reasons(peer, details, details.file)
        return [lost, *others] if lost else list(others)

    def _reasons(self, peer: NodeKey, details: DeviceDetails, file: FileFacts) -> Iterator[str]:
        view = self._view
        if peer == self._own and file.domain != self._domain:
            yield f"names now end in {self._domain}, and no longer in {file.domain}"
        if not details.exit and (missing := _uncovered(self._networks(peer), file.networks)):
            yield f"its file does not lead to {', '.join(map(str, missing))}"
        yield from self._moved(peer, file.endpoint)
        if spare := NodeKey(details.spare):
            if spare not in view.table:
                yield "its spare peer is no longer a member"
                return
            if str(view.table[spare].address) != file.spare_address:
                yield f"its spare peer {view.display_name(spare)} has another key"
            yield from self._moved(spare, file.spare_endpoint)

    def _moved(self, peer: NodeKey, endpoint: str) -> Iterator[str]:
        member = self._view.table.get(peer)
        if member is not None and endpoint not in map(str, member.record.wireguard):
            yield f"{member.record.name} is no longer at {endpoint}"

    def _networks(self, peer: NodeKey) -> list[Network]:
        """The networks that a file has to name beside those of the meshes. One that contains an endpoint of the peer is
        left out, because the tunnel would lead through itself."""
        view = self._view
        routed = (route.prefix for route in view.chosen_routes if peer == self._own and route.prefix.prefixlen)
        wanted = {*self._shared, *(prefix for prefix in routed if not prefix.subnet_of(_ALL_MESHES))}
        for endpoint in view.table[peer].record.wireguard if peer in view.table else ():
            with suppress(ValueError):
                address = ip_address(endpoint.host)
                wanted = {network for network in wanted if address not in network}
        ipv4 = collapse_addresses(network for network in wanted if isinstance(network, IPv4Network))
        ipv6 = collapse_addresses(network for network in wanted if isinstance(network, IPv6Network))
        return [*ipv4, *ipv6]

    @cached_property
    def _shared(self) -> list[Network]:
        """The shared networks outside those of the meshes, each by its range if it has one."""
        view, mesh = self._view, self._view.ipv4.network
        found = shares(view.table, view.member_annexes)
        ranges = holders(found)
        ipv4 = (held_range(mesh, share, ranges) or share.network for own in found.values() for share in own)
        ipv6 = (prefix for key in view.member_annexes if key in view.table for prefix in ipv6_shares(view, key))
        return [
            *(network for network in ipv4 if not network.overlaps(mesh)),
            *(prefix for prefix in ipv6 if not prefix.subnet_of(_ALL_MESHES)),
        ]


def _uncovered(wanted: Iterable[Network], listed: Iterable[str]) -> list[Network]:
    """The wanted networks that are not within one of the listed ones. A peer may have listed any text."""
    missing = list(wanted)
    for text in listed:
        with suppress(ValueError):
            network = ip_network(text)
            missing = [each for each in missing if not (each[0] in network and each[-1] in network)]
    return missing
