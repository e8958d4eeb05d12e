"""`smeg-cli share`, `unshare` and `shares`: networks behind nodes that other members reach."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import click

from smeg.cli.granting import try_grant
from smeg.cli.parameters import mesh_argument, name, network
from smeg.cli.polling import poll_for
from smeg.cli.program import Ask, report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import ID_SHOWN, Cell, rows_of, show_rows
from smeg.dns_labels import spelt
from smeg.errors import LocalError

NONE = "none"
"""Instead of a network: the members have no IPv4 addresses."""
PUBLISH_TIMEOUT = 3.0
"""seconds in which a new share is published."""


@click.command()
@click.argument("net", type=network, metavar="NETWORK")
@click.option("--as", "also_as", type=network, metavar="RANGE",
              help="Other addresses for the same machines, if NETWORK is also somewhere else.")  # fmt: skip
@click.option("--site", type=name, help="A name for the location of the network. Default: the name of this node.")
@click.option("--translate/--no-translate", default=True,
              help="With --no-translate, machines there see the members' addresses, and need a route.")  # fmt: skip
@with_settings
def share(settings: CliSettings, net: str, also_as: str | None, site: str | None, translate: bool) -> None:
    """Let all members reach NETWORK through this machine, such as 192.168.1.0/24.

    Machines there need no change, and cannot reach the members by themselves. This stays so after a reboot. Two
    machines in one network can share it with the same --site, and replace each other.
    """
    rows = share_network(settings.ask, net, site, translate, also_as or "")
    known = [] if rows else settings.ask("status", {})["problems"]
    problems = [problem for problem in known if net in str(problem["message"])]
    settings.show({"shares": rows, "problems": problems, "undo": f"smeg-cli unshare {net}"}, _show_shared)


def share_network(
    ask: Ask, net: str, site: str | None = None, translate: bool = True, also_as: str = ""
) -> list[dict[str, Any]]:
    """Share a network in all meshes that allow it, perhaps also with other addresses. Returns one row for each of them.
    Raises `LocalError`."""
    networks = [net, *([also_as] if also_as else [])]
    found, status = ask("shares", {"networks": networks}), ask("status", {})
    own = str(status["node"])
    meshes = found["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is in no mesh", "join one with `smeg-cli up CODE`")
    site_label = spelt(site or str(status["name"]))
    namesakes = [
        row for row in found["shares"] if (row["network"], row["site"]) == (net, site_label) and row["node"] != own
    ]
    if namesakes and site is None:
        message = f"another node called {site_label} already shares {net}"
        hint = f"if it is the same network, add `--site {site_label}`; otherwise, choose another site"
        raise LocalError("site-unclear", message, hint)
    for row in found["shares"] if also_as else ():
        if also_as in (row["network"], row["range"]) and (row["network"], row["site"]) != (net, site_label):
            message = f"{also_as} already leads to {row['network']} at {row['site'] or row['name']}"
            raise LocalError("range-taken", message, "choose other addresses with --as")
    refused = [row for row in meshes if not row["may_share"] and not try_grant(ask, str(row["id"]), own, networks)]
    if len(refused) == len(meshes):
        command = (
            f"smeg-cli grant {refused[0]['name']} {own[:ID_SHOWN]} {' '.join(f'--prefix {each}' for each in networks)}"
        )
        hint = f"run `{command}` on an admin's machine, then this again"
        raise LocalError("share-not-allowed", f"this node may not share {net} yet", hint)
    ask("share", {"network": net, "site": site_label, "translated": translate, "range": also_as})
    for _ in poll_for(PUBLISH_TIMEOUT):
        rows = [row for row in ask("shares", {})["shares"] if (row["node"], row["network"]) == (own, net)]
        if rows:
            break
    return rows


def _show_shared(result: Mapping[str, Any]) -> None:
    for problem in result["problems"]:
        report("problem", str(problem["message"]))
        report("hint", str(problem["hint"]))
    if not result["shares"]:
        report("note", f"the members cannot reach {result['undo'].split()[-1]} yet")
    for row in result["shares"]:
        report("done", f"the members of {row['mesh']} reach {row['network']} through this machine")
        if row["range"]:
            report("note", f"where {row['network']} is also a network of their own, they use {row['range']} instead")
    report("hint", f"to undo this, run `{result['undo']}`")


@click.command()
@click.argument("net", type=network, metavar="NETWORK")
@with_settings
def unshare(settings: CliSettings, net: str) -> None:
    """Do not share NETWORK any more."""
    settings.ask("unshare", {"network": net})
    show_done(settings, {"unshared": net}, f"members no longer reach {net} through this machine")


@click.command()
@with_settings
def shares(settings: CliSettings) -> None:
    """List the networks that members share."""
    settings.show(settings.ask("shares", {}), _show_shares)


def _show_shares(result: Mapping[str, Any]) -> None:
    columns: dict[str, Cell] = {
        "NETWORK": "network",
        "ALSO AS": "range",
        "THROUGH": "name",
        "SITE": "site",
        "MESH": "mesh",
        "STATE": "state",
    }
    show_rows(rows_of(result, "shares"), columns, ("SITE",))


def mesh_range(text: str) -> str:
    """The IPv4 network of a mesh."""
    # Slow to import.
    from smeg.model.ipv4 import read_range

    try:
        return str(read_range(text))
    except ValueError as error:
        raise click.BadParameter(f"{error}; choose one such as 10.20.0.0/16") from None


def mesh_range_or_none(text: str) -> str:
    return text if text == NONE else mesh_range(text)


def start_ipv4(ask: Ask, made: Mapping[str, Any], net: str | None = None) -> None:
    """Give the members of a new mesh IPv4 addresses in the network `net`, or `NONE`. The default is a network that this
    host does not use. `made` is the answer to `new-mesh`. Raises `LocalError`."""
    if net == NONE:
        return
    mesh_id = made["mesh"]["id"]
    try:
        set_ipv4(ask, mesh_id, net or _unused_range(mesh_id))
    except LocalError as error:
        # A daemon of release 1 or 2 has no IPv4, but it has made the mesh.
        if net or error.problem.code != "unknown-command":
            raise


def _unused_range(mesh_id: str) -> str:
    """The network that follows from the id of a mesh, unless this host has routes to all of 10.0.0.0/8."""
    # Slow to import.
    from smeg.edges.system.host_routes import routed_ipv4
    from smeg.model.ipv4 import free_range, network_of

    usual, routed = network_of(mesh_id).network, routed_ipv4()
    return str(free_range(routed, mesh_id) or NONE) if any(map(usual.overlaps, routed)) else str(usual)


@click.command()
@mesh_argument
@click.argument("switch", type=click.Choice(["on", "off"]))
@click.option(
    "--range", "net", type=mesh_range, metavar="RANGE", help="The IPv4 network of MESH, such as 10.20.0.0/16."
)
@with_settings
def ipv4(settings: CliSettings, mesh: str, switch: str, net: str | None) -> None:
    """Give all members IPv4 addresses, for programs that know only IPv4.

    Members also have them while anybody shares an IPv4 network. After `off`, only then.
    """
    if net and switch == "off":
        raise click.UsageError("--range is for `on`")
    signed = switch_ipv4(settings.ask, mesh, switch == "on", net or "")
    if switch == "on":
        summary = f"all members get IPv4 addresses{f' in {signed}' if signed else ''}"
    elif signed:
        summary = "members have IPv4 addresses only while somebody needs them"
    else:
        summary = "this node no longer asks for IPv4"
    show_done(settings, {"ipv4": switch, "range": signed}, summary)


def switch_ipv4(ask: Ask, mesh: str, on: bool, net: str = "") -> str:
    """Give all members of a mesh IPv4 addresses in the network `net`, or take them back. An admin's node signs this.
    Any other node only asks the members, in all of its meshes. Returns what `set_ipv4` does. Raises `LocalError`."""
    signed = set_ipv4(ask, mesh, net if on else NONE)
    if on and signed:
        return signed
    if on and not any(each["may_ask_for_ipv4"] for each in ask("shares", {})["meshes"]):
        hint = "run `smeg-cli ipv4 on` on an admin's machine"
        raise LocalError("ipv4-not-allowed", "this node may not give all members IPv4 addresses", hint)
    ask("ipv4", {"on": on})
    return signed


def set_ipv4(ask: Ask, mesh: str, net: str) -> str:
    """Sign that all members have addresses in the network `net`, or by default in the one that the mesh has, or that
    they have `none`. Returns what was signed: an empty string if this node is no admin. Raises `LocalError`."""
    try:
        return str(ask("set-ipv4", {"mesh": mesh, "range": net})["range"])
    except LocalError as error:
        if error.problem.code != "not-an-admin" or net not in ("", NONE):
            raise
        return ""


COMMANDS: Iterable[click.Command] = (share, unshare, shares, ipv4)
