"""Defines the inputs of a device's WireGuard config files: the user's options, the networks and the chosen endpoint.

A file cannot be changed once it is on the device, so members compare these inputs with the mesh's current state to tell
when it is outdated (`actors/control/reports/members/device_files.py`). The `spare_` fields are for the spare peer's
file.
"""

from collections.abc import Iterable
from ipaddress import ip_address
from typing import Annotated

from msgspec import Meta, Struct

from smeg.commands.members import ChosenOptions
from smeg.documents.endpoints import Endpoint, is_private

EVERYTHING = ("0.0.0.0/0", "::/0")
MAX_NETWORKS = 32
"""AllowedIPs entries besides the mesh's IPv4 network. With more, the file might not fit into a QR code."""
MAX_DNS_SERVERS = 3
"""The C library ignores any further servers."""
RANGES = "ranges"
MESH_DNS = "mesh"
NO_DNS = "none"
_Text = Annotated[str, Meta(max_length=320)]


class FileOptions(Struct, frozen=True, omit_defaults=True):
    """The options of `device add` that concern the file. `device renew` keeps them. An empty value is the default."""

    networks: Annotated[tuple[_Text, ...], Meta(max_length=MAX_NETWORKS)] = ()
    """Additional networks to route. The keyword `RANGES` stands for the mapped subnets (1:1 NAT) of shared subnets."""
    endpoint: _Text = ""
    """A host, with or without a port."""
    mtu: int = 0
    dns: Annotated[tuple[_Text, ...], Meta(max_length=MAX_DNS_SERVERS)] = ()
    """Addresses and the keyword `MESH_DNS`, or only the keyword `NO_DNS`."""

    def fields(self) -> ChosenOptions:
        return {"networks": [*self.networks], "endpoint": self.endpoint, "mtu": self.mtu or None, "dns": [*self.dns]}


class FileInputs(Struct, frozen=True, omit_defaults=True):
    domain: _Text = ""
    """The DNS search domain, `MESH.ZONE`."""
    networks: Annotated[tuple[_Text, ...], Meta(max_length=MAX_NETWORKS)] = ()
    """The networks in AllowedIPs, without the mesh's IPv4 network. Empty for a full tunnel. A file from before 2.0 is
    told by the lack of the mesh's IPv6 prefix here."""
    endpoint: _Text = ""
    spare_endpoint: _Text = ""
    spare_address: _Text = ""
    """The spare peer's address in the mesh, which changes with its key."""
    options: FileOptions | None = None
    """None for a file that 1.3.0 has generated, which routes a shared subnet only through its mapped subnet."""
    endpoint_addresses: tuple[_Text, ...] = ()
    """The addresses of both endpoints when the files were generated. Networks that contain them were left out."""


def best_endpoint(endpoints: Iterable[Endpoint]) -> str:
    """Choose the peer's endpoint for a config file, which holds only one. Empty if there is none.

    Host names come first, because they survive an address change. Then public addresses come before private ones, and
    IPv4, which works in more networks, before IPv6.
    """
    return str(min(endpoints, key=_rank, default=""))


def _rank(endpoint: Endpoint) -> tuple[bool, int]:
    try:
        return is_private(endpoint.host), ip_address(endpoint.host).version
    except ValueError:  # A host name.
        return False, 0
