"""Implements `smeg-cli ipv4`, which turns the IPv4 addresses of a mesh's members on or off."""

import click

from smeg.cli.network_parameters import mesh_ipv4_network
from smeg.cli.parameters import mesh_argument, offline_option
from smeg.cli.program import show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.ipv4 import disable_ipv4, enable_ipv4


@click.command()
@mesh_argument
@click.argument("switch", type=click.Choice(["on", "off"]))
@click.option("--range", "net", type=mesh_ipv4_network, metavar="RANGE",
              help="The IPv4 network of MESH, such as 10.20.0.0/16.")  # fmt: skip
@offline_option
@with_settings
def ipv4(settings: CliSettings, mesh: str, switch: str, net: str | None, offline: bool) -> None:
    """Turn IPv4 addresses on or off for all members.

    After `off`, members have IPv4 addresses only while a shared subnet, service, exit node or device needs them.
    """
    if net and switch == "off":
        raise click.UsageError("--range can only be used with `on`")
    # An admin signs the mesh's IPv4 network. Other nodes can only ask the members for IPv4, and get an empty `range`.
    if switch == "on":
        result = enable_ipv4(settings.ask, mesh, net or "", offline)
        summary = "all members get IPv4 addresses" + (f" in {result['range']}" if result["range"] else "")
    else:
        result = disable_ipv4(settings.ask, mesh, offline)
        on_demand = "members have IPv4 addresses only while a member needs them, as for a shared IPv4 subnet"
        summary = on_demand if result["range"] else "this node no longer asks for IPv4"
    show_done(settings, {"ipv4": switch, **result}, summary)
