"""Describes the traffic of a mesh that foreign firewalls (firewalld, ufw, Docker) must allow, including DNS."""

from ipaddress import IPv4Address, IPv4Network, IPv6Network

from msgspec import Struct

DNS_LISTENER_PORT = 5383
"""The daemon's own DNS listener. nftables redirects port 53 to it for an exit's users, devices and containers."""
CONTAINER_DNS = IPv4Address("169.254.53.53")
"""The DNS server address that containers are configured with. No interface has this address, so the same setting fits
every host and bridge, and DNS servers that listen on bridge addresses are not intercepted."""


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


FOR_CONTAINERS = Opening("containers", 4, dns_port=DNS_LISTENER_PORT)
"""The redirected DNS queries of containers. Their bridges come and go, so the firewall rules name no interface."""
