"""The packets that the firewalls of other programs have to let pass for a mesh."""

from __future__ import annotations

from ipaddress import IPv4Network, IPv6Network

from msgspec import Struct

from smeg.model.routes.exit_choice import DNS_PORT


class Opening(Struct, frozen=True):
    """The packets of one family, 4 or 6, that pass through the interface of one mesh."""

    interface: str
    family: int
    between_members: bool = False
    """Packets that come from one mesh interface and leave by one."""
    beyond: bool = False
    """Packets from members to networks outside the meshes, and the answers."""
    behind: tuple[IPv4Network | IPv6Network, ...] = ()
    """The networks from which machines may begin connections into the mesh."""
    routed: tuple[IPv4Network | IPv6Network, ...] = ()
    """The networks that are reached through the interface, without default routes. firewalld cannot match
    interfaces."""
    dns_port: int = 0
    """The port of this host to which the DNS queries of members are redirected, by UDP and TCP; 0 for none."""
    guarded: tuple[IPv4Network | IPv6Network, ...] = ()
    """All networks from which answers come, if smegmesh's own table stops their other packets. Otherwise empty."""


FOR_CONTAINERS = Opening("containers", 4, dns_port=DNS_PORT)
"""The redirected DNS queries of containers. Their bridges come and go, so the firewall rules name no interface."""
