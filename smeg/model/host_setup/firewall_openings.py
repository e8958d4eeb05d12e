"""Describes the traffic of a mesh that foreign firewalls (firewalld, ufw, Docker and the like) must allow."""

from __future__ import annotations

from ipaddress import IPv4Network, IPv6Network

from msgspec import Struct

from smeg.model.routes.exit_choice import DNS_PORT


class Opening(Struct, frozen=True):
    """The traffic of one IP family, 4 or 6, to allow on the interface of one mesh."""

    interface: str
    family: int
    between_members: bool = False
    """Allow packets that are forwarded from one mesh interface to the same or another."""
    beyond: bool = False
    """Allow packets from members to networks outside the meshes, and the replies."""
    behind: tuple[IPv4Network | IPv6Network, ...] = ()
    """The shared subnets whose hosts may initiate connections into the mesh."""
    routed: tuple[IPv4Network | IPv6Network, ...] = ()
    """The networks routed through the interface, except default routes. firewalld cannot match interfaces."""
    dns_port: int = 0
    """The port of this host to which the DNS queries of members are redirected, by UDP and TCP; 0 for none."""
    untracked: tuple[IPv4Network | IPv6Network, ...] = ()
    """Networks from which all packets may be allowed without connection tracking, because smegmesh's own nftables table
    drops all but replies. Empty unless that table filters every network from which replies can come."""


FOR_CONTAINERS = Opening("containers", 4, dns_port=DNS_PORT)
"""The redirected DNS queries of containers. Their bridges come and go, so the firewall rules name no interface."""
