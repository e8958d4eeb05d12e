"""Simulated packets on their way through WireGuard devices. The longest matching prefix decides which peer gets a
packet, and from which peer a source address is accepted."""

from collections.abc import Mapping
from ipaddress import IPv6Address

from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import InterfaceState

FAR = 20
"""Hops after which a packet counts as looping."""


class Fabric:
    """The devices of some members. Members without a device are dead."""

    def __init__(self, members: Members, devices: Mapping[NodeKey, InterfaceState]) -> None:
        self._members = members
        self.devices = devices
        keys = {member.certified.wireguard: key for key, member in members.items()}
        self._holders = {place: key for key, member in members.items() for place in member.record.wireguard}
        self._owners = {
            key: {prefix: keys[peer.public_key] for peer in device.peers.values() for prefix in peer.allowed_ips}
            for key, device in devices.items()
        }

    def owner(self, at: NodeKey, address: IPv6Address) -> NodeKey | None:
        """The peer to which a device sends packets for an address. It accepts packets from that address only from this
        peer."""
        found = [prefix for prefix in self._owners[at] if address in prefix]
        return self._owners[at][max(found, key=lambda prefix: prefix.prefixlen)] if found else None

    def walk(self, start: NodeKey, source: IPv6Address, to: IPv6Address, careless: bool = False) -> list[NodeKey]:
        """The members that a packet passes until it arrives or is dropped. `careless` devices do not check its source
        address."""
        path = [start]
        while len(path) < FAR:
            at = path[-1]
            home = any(address.ip == to for address in self.devices[at].addresses)
            if home or (at != start and self._members[at].role is Role.CLIENT):
                break
            onwards = self.owner(at, to)
            if onwards is None or onwards not in self.devices:
                break
            if self.owner(onwards, source) != at and not careless:
                break
            path += self._carried(at, onwards)
            if path[-1] != onwards:
                break
        return path

    def readers(self, start: NodeKey, source: IPv6Address, to: IPv6Address) -> list[NodeKey]:
        """The members on the way of a packet that decrypt it, without the relays that only pass it on."""
        path, found = self.walk(start, source, to), [start]
        while found[-1] != path[-1] and (onwards := self.owner(found[-1], to)) is not None:
            found.append(onwards)
        return found

    def _carried(self, at: NodeKey, to: NodeKey) -> list[NodeKey]:
        """The relays that pass on an encrypted packet without reading it, and then the receiver if it arrives."""
        found: list[NodeKey] = []
        while at != to and len(found) < FAR:
            tunnel = self.devices[at].peers.get(self._members[to].certified.wireguard)
            back = self.devices[to].peers.get(self._members[at].certified.wireguard)
            if tunnel is None or back is None or (tunnel.endpoint is None and not back.keepalive):
                break
            # A receiver with a keepalive shows where it is.
            at = to if back.keepalive else self._holders.get(tunnel.endpoint, to)
            if at not in self.devices:
                break
            found.append(at)
        return found
