"""`smeg-cli ipv4`: gives the members of a mesh IPv4 addresses, or takes them back.

An admin's node signs the IPv4 network of the mesh. Any other node can only ask the members to use IPv4, and that
request applies to all of its meshes.
"""

from __future__ import annotations

import click

from smeg.cli.network_parameters import mesh_range
from smeg.cli.parameters import mesh_argument
from smeg.cli.program import Ask, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.errors import LocalError

NO_IPV4 = "none"
"""Stands for the IPv4 network of a mesh that has none."""


@click.command()
@mesh_argument
@click.argument("switch", type=click.Choice(["on", "off"]))
@click.option(
    "--range", "net", type=mesh_range, metavar="RANGE", help="The IPv4 network of MESH, such as 10.20.0.0/16."
)
@with_settings
def ipv4(settings: CliSettings, mesh: str, switch: str, net: str | None) -> None:
    """Give all members IPv4 addresses, for programs that know only IPv4.

    After `off`, members have IPv4 addresses only while one of them shares an IPv4 network.
    """
    if net and switch == "off":
        raise click.UsageError("--range can only be used with `on`")
    if switch == "on":
        signed = enable_ipv4(settings.ask, mesh, net or "")
        summary = f"all members get IPv4 addresses in {signed}" if signed else "all members get IPv4 addresses"
    elif signed := disable_ipv4(settings.ask, mesh):
        summary = "members have IPv4 addresses only while somebody needs them"
    else:
        summary = "this node no longer asks for IPv4"
    show_done(settings, {"ipv4": switch, "range": signed}, summary)


def enable_ipv4(ask: Ask, mesh: str, net: str) -> str:
    """Give all members IPv4 addresses. `net` and the result are as in `sign_ipv4_range`. Raises `LocalError`."""
    if signed := sign_ipv4_range(ask, mesh, net):
        return signed
    if not any(each["may_ask_for_ipv4"] for each in ask("shares", {})["meshes"]):
        hint = "run `smeg-cli ipv4 on` on an admin's machine"
        raise LocalError("ipv4-not-allowed", "this node may not give all members IPv4 addresses", hint)
    ask("ipv4", {"on": True})
    return ""


def disable_ipv4(ask: Ask, mesh: str) -> str:
    """Undo `enable_ipv4`. The result is as in `sign_ipv4_range`. Raises `LocalError`."""
    signed = sign_ipv4_range(ask, mesh, NO_IPV4)
    ask("ipv4", {"on": False})
    return signed


def sign_ipv4_range(ask: Ask, mesh: str, net: str) -> str:
    """Sign the IPv4 network of a mesh: `net`, `NO_IPV4`, or the mesh's present network if `net` is empty.

    Returns the network that was signed, or an empty string if this node is not an admin. Raises `LocalError`, also if
    `net` is a network and this node is not an admin.
    """
    try:
        return str(ask("set-ipv4", {"mesh": mesh, "range": net})["range"])
    except LocalError as error:
        if error.problem.code != "not-an-admin" or net not in ("", NO_IPV4):
            raise
        return ""
