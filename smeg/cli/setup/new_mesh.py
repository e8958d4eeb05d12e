"""Implements `smeg-cli new-mesh`, which creates a mesh and assigns its IPv4 network."""

from functools import partial

import click

from smeg.cli.membership.meshes import show_membership, show_new_membership
from smeg.cli.network_parameters import mesh_ipv4_network
from smeg.cli.program import with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.setup.recovery_offer import offer_recovery_code
from smeg.client.ipv4 import NO_IPV4
from smeg.client.new_mesh import create_mesh


def _network_or_none(text: str) -> str:
    return text if text == NO_IPV4 else mesh_ipv4_network(text)


@click.command("new-mesh")
@click.argument("name")
@click.option("--ipv4", type=_network_or_none, metavar="RANGE|none",
              help="The IPv4 network of the members, such as 10.20.0.0/16. Default: an unused network.")  # fmt: skip
@with_settings
def new_mesh(settings: CliSettings, name: str, ipv4: str | None) -> None:
    """Create a mesh with this node as its first member.

    This node gets the admin key of the mesh, and so can invite and evict others. At a terminal, the command ends by
    showing the mesh's recovery code.
    """
    created = create_mesh(settings.ask, name, ipv4)
    settings.show(created, show_membership if ipv4 == NO_IPV4 else partial(show_new_membership, settings))
    offer_recovery_code(settings, created["mesh"])
