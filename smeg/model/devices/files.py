"""The facts that went into the files of a device. A file cannot be changed afterwards, so every member can tell from
them when the device needs a new one (`smeg/answers/device_files.py`)."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address
from typing import Annotated

from msgspec import Meta, Struct

from smeg.documents.endpoints import Endpoint, is_private

MAX_NETWORKS = 32
"""Networks in a file beside those of the meshes. With more, it might not fit into a QR code."""
_Text = Annotated[str, Meta(max_length=320)]


class FileFacts(Struct, frozen=True, omit_defaults=True):
    domain: _Text = ""
    """`MESH.ZONE`, in which the device looks for short names."""
    networks: Annotated[tuple[_Text, ...], Meta(max_length=MAX_NETWORKS)] = ()
    """The networks that it sends to its peer, beside those of the meshes."""
    endpoint: _Text = ""
    spare_endpoint: _Text = ""
    spare_address: _Text = ""
    """The spare peer's address in the mesh, which changes with its key."""


def best_endpoint(endpoints: Iterable[Endpoint]) -> str:
    """The endpoint for a file, which has room for one. Empty if there is none.

    A host name stays true when the address changes. Public addresses work from everywhere, and IPv4 works in more
    networks than IPv6."""
    return str(min(endpoints, key=_rank, default=""))


def _rank(endpoint: Endpoint) -> tuple[bool, int]:
    try:
        return is_private(endpoint.host), ip_address(endpoint.host).version
    except ValueError:
        return False, 0
