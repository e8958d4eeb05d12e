"""Removes from the desired state of an interface the tunnels that would bypass the access rules (ACL).

The ACL actor says what the loaded table allows (`TunnelsAllowed`). A guest waits until that message names her. She
arrives together with the members, so no plan can have her tunnel before the gate knows that she is a guest.

While she waits, all her prefixes belong to the blackhole peer. Without her own peer, her packets could still come
through another member's tunnel: that of a device's peer, or of a relay that decrypts. Her peer stays without allowed
IPs, because the tunnels that she relays for others must not wait.

If no table filters, only the admins' own addresses stay allowed, each in the tunnel that it had. The other members stay
as peers without allowed IPs. So they can relay for an admin, and this node still forwards their encrypted packets.
"""

from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv6Address, IPv6Network

from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address, overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.model.tracked_map import TrackedMap
from smeg.model.tunnels.interface import WgPeer
from smeg.paths.desired_state import BLACKHOLE_KEY
from smeg.paths.view import View
from smeg.util.replacing import replace

_Peers = Mapping[bytes, WgPeer]


class TunnelGate:
    def __init__(self, awaits_firewall: bool = False) -> None:
        self.awaits_firewall = awaits_firewall
        """Whether it is still unknown if the interface may have tunnels."""
        self.is_open = not awaits_firewall
        self._admins: frozenset[NodeKey] = frozenset()
        """The members that are admitted unless the gate `is_open`."""
        self._has_firewall = awaits_firewall
        self._former_interface = ""
        self.guests: frozenset[IPv6Address] = frozenset()
        self._allowed_guests: frozenset[IPv6Address] | None = None
        """None until this daemon has loaded a table."""
        self._adopted: _Peers = {}
        """Until then, the peers that the previous daemon has left. Its table still applies to them."""

    def adopt(self, peers: _Peers, mesh: str) -> None:
        if self._allowed_guests is None:
            self._adopted = peers
        if self.awaits_firewall and _was_open(peers, mesh):
            self.awaits_firewall = False
            self.is_open = True

    def allow(self, allowed: m.TunnelsAllowed) -> bool:
        """Returns whether this may change the plan."""
        before = self._effect()
        self.awaits_firewall = False
        self.is_open = allowed.has_tunnels
        self._admins = allowed.admins
        self._former_interface = allowed.former_interface
        if allowed.guests is not None:
            self._allowed_guests = allowed.guests
            self._adopted = {}
        return before != self._effect()

    def _effect(self) -> tuple[object, ...]:
        guests = self._allowed_guests or frozenset(), bool(self._adopted)
        return self.awaits_firewall, self.is_open, self._admins, guests, self._former_interface

    def allows_former(self, interface: str) -> bool:
        """Whether the interface with this node's former key may get tunnels."""
        return not self._has_firewall or interface == self._former_interface

    def restrict(self, peers: _Peers, view: View) -> _Peers:
        """The peers that the interface may have."""
        if self.awaits_firewall:
            # Reachability tests have no allowed IPs. If they failed, this node would take itself for a client.
            return {key: peers[key] for key in view.dial_back_keys if key in peers and not peers[key].allowed_ips}
        waiting = self._waiting_guests(view)
        if waiting:
            peers = _without_guests(peers, waiting, view)
        return peers if self.is_open else _only_admins(peers, self._admins, view)

    def _waiting_guests(self, view: View) -> set[IPv6Address]:
        waiting = set(self.guests.difference(self._allowed_guests or ()))
        waiting.discard(view.members[view.own].address)
        if waiting and self._adopted:
            waiting.difference_update(_with_tunnel(self.guests, self._adopted, view.mesh))
        return waiting


def _was_open(peers: _Peers, mesh: str) -> bool:
    """Whether the daemon that has left these peers admitted more than the admins."""
    if BLACKHOLE_KEY in peers and overlay_prefix(mesh) in peers[BLACKHOLE_KEY].allowed_ips:
        return False
    return any(peer.allowed_ips for peer in peers.values())


def _only_admins(peers: _Peers, admins: frozenset[NodeKey], view: View) -> _Peers:
    overlay = overlay_prefix(view.mesh)
    others = admins - {view.own}
    owners = {prefix: key for key, peer in peers.items() for prefix in peer.allowed_ips}
    # A client's relay that decrypts has the whole overlay, but gets no IPv4 packets.
    tunnels = {route.prefix: owners.get(route.prefix, owners.get(overlay)) for route in view.member_routes(others)}
    ipv4_addresses = (view.ipv4_addresses[key] for key in others if key in view.ipv4_addresses)
    tunnels |= {address: owners.get(address) for address in ipv4_addresses}

    kept = {}
    for key, peer in peers.items():
        allowed = tuple(sorted(prefix for prefix, tunnel in tunnels.items() if tunnel == key))
        # A device gets no handshake, or it would seem to be served here.
        if allowed or key in view.dial_back_keys or view.members.with_wireguard(key) is not None:
            kept[key] = replace(peer, allowed_ips=allowed)
    kept[BLACKHOLE_KEY] = WgPeer(BLACKHOLE_KEY, (overlay,))  # This tells the next daemon that the gate was closed.
    return kept


def _with_tunnel(addresses: Iterable[IPv6Address], peers: _Peers, mesh: str) -> Iterator[IPv6Address]:
    """The addresses from which these peers accept packets."""
    owners = {prefix: key for key, peer in peers.items() for prefix in peer.allowed_ips}
    default = owners.get(overlay_prefix(mesh), BLACKHOLE_KEY)
    return (each for each in addresses if owners.get(host_prefix(each), default) != BLACKHOLE_KEY)


def _without_guests(peers: _Peers, guests: set[IPv6Address], view: View) -> _Peers:
    blocked = {prefix for address in guests for prefix in _prefixes_of(address, view)}
    blocked.update([view.device_ipv4[each] for each in blocked if each in view.device_ipv4])

    members = (view.members[key] for key in map(view.members.at, guests) if key is not None)
    devices = (each for each in view.served_devices if overlay_address(view.mesh, each.wireguard) in guests)
    keys = (*(each.certified.wireguard for each in members), *(each.wireguard for each in devices), BLACKHOLE_KEY)
    blocked.update(prefix for key in keys if key in peers for prefix in peers[key].allowed_ips)

    changed = {}
    for key, peer in peers.items():
        if not blocked.isdisjoint(peer.allowed_ips):
            changed[key] = replace(peer, allowed_ips=tuple(each for each in peer.allowed_ips if each not in blocked))
    changed[BLACKHOLE_KEY] = WgPeer(BLACKHOLE_KEY, tuple(sorted(blocked)))
    return TrackedMap.of(peers).change(changed)


def _prefixes_of(guest: IPv6Address, view: View) -> Iterator[IPv6Network]:
    """A guest's addresses, and the devices and subnets behind her."""
    yield host_prefix(guest)
    key = view.members.at(guest)
    if key is None:
        return
    yield from (route.prefix for route in view.member_routes([key]))
    if key in view.ipv4_addresses:
        yield view.ipv4_addresses[key]
    for route in (*view.routes, *view.own_routes, *view.ipv4):
        # She could list another member's key as her device, whose tunnel must not wait.
        if route.via == key and view.members.at(route.prefix.network_address) is None:
            yield route.prefix
