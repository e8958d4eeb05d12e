"""`smeg-cli new-mesh`: creates a mesh, and gives it an IPv4 network."""

from __future__ import annotations

from typing import Any

import click

from smeg.cli.ipv4 import NO_IPV4, sign_ipv4_range
from smeg.cli.meshes import show_membership
from smeg.cli.network_parameters import mesh_range
from smeg.cli.program import Ask, with_settings
from smeg.cli.settings import CliSettings
from smeg.edges.system.host_routes import routed_ipv4
from smeg.errors import LocalError
from smeg.model.ipv4 import free_range, network_of


def _range_or_none(text: str) -> str:
    return text if text == NO_IPV4 else mesh_range(text)


@click.command("new-mesh")
@click.argument("name")
@click.option("--ipv4", type=_range_or_none, metavar="RANGE|none",
              help="The IPv4 network of the members, such as 10.20.0.0/16. Default: an unused one.")  # fmt: skip
@with_settings
def new_mesh(settings: CliSettings, name: str, ipv4: str | None) -> None:
    """Create a mesh with this node as its first member.

    This node gets its admin key, and so can invite and evict others.
    """
    settings.show(create_mesh(settings.ask, name, ipv4), show_membership)


def create_mesh(ask: Ask, name: str, ipv4: str | None = None) -> dict[str, Any]:
    """Create a mesh, and return the daemon's answer. Raises `LocalError`.

    `ipv4` is the IPv4 network of the members, or `NO_IPV4`. The default is a network that this host does not use.
    """
    created = ask("new-mesh", {"name": name})
    if ipv4 == NO_IPV4:
        return created
    mesh_id = created["mesh"]["id"]
    try:
        sign_ipv4_range(ask, mesh_id, ipv4 or _unused_range(mesh_id))
    except LocalError as error:
        # A daemon of release 1 or 2 has no IPv4, but it has created the mesh.
        if ipv4 or error.problem.code != "unknown-command":
            raise
    return created


def _unused_range(mesh_id: str) -> str:
    """The network that is derived from the id of a mesh, or another one if this host has a route into that.
    `NO_IPV4` if none is free."""
    derived = network_of(mesh_id).network
    routed = routed_ipv4()
    if not any(map(derived.overlaps, routed)):
        return str(derived)
    return str(free_range(routed, mesh_id) or NO_IPV4)
