"""`smeg-cli share`, `unshare` and `shares`: networks behind nodes that other members reach."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from smeg.cli.granting import try_grant
from smeg.cli.network_parameters import network
from smeg.cli.parameters import name
from smeg.cli.polling import poll_for
from smeg.cli.program import Ask, report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import ID_SHOWN, Cell, rows_of, show_rows
from smeg.dns_labels import label_or_text
from smeg.errors import LocalError

PUBLISH_TIMEOUT = 3.0
"""seconds to wait until a new share is published."""


@click.command()
@click.argument("net", type=network, metavar="NETWORK")
@click.option("--as", "also_as", type=network, metavar="RANGE",
              help="Other addresses for the same machines, in case another site uses NETWORK too.")  # fmt: skip
@click.option("--site", type=name, help="A name for the location of the network. Default: the name of this node.")
@click.option("--translate/--no-translate", default=True,
              help="With --no-translate, machines there see the members' addresses, and need a route.")  # fmt: skip
@with_settings
def share(settings: CliSettings, net: str, also_as: str | None, site: str | None, translate: bool) -> None:
    """Let all members reach NETWORK through this machine, such as 192.168.1.0/24.

    Machines there need no change, and cannot reach the members by themselves. This applies after a reboot too.
    If two machines in one network share it with the same --site, each takes over when the other fails.
    """
    rows = share_network(settings.ask, net, site, translate, also_as or "")
    problems = []
    if not rows:
        problems = [problem for problem in settings.ask("status", {})["problems"] if net in str(problem["message"])]
    result = {"shares": rows, "problems": problems, "undo": f"smeg-cli unshare {net}"}
    settings.show(result, lambda _: _show_shared(net, result))


def share_network(ask: Ask, net: str, site: str | None, translate: bool, also_as: str) -> list[dict[str, Any]]:
    """Share a network in all meshes that allow it. The arguments are the options of `share`. Raises `LocalError`.

    Returns the row of `shares` for each of these meshes. The list is empty if the share was not published in time.
    """
    networks = [net, also_as] if also_as else [net]
    existing = ask("shares", {"networks": networks})
    status = ask("status", {})
    own = str(status["node"])
    meshes = existing["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is not in a mesh", "join one with `smeg-cli up CODE`")
    site_label = label_or_text(site or str(status["name"]))
    for row in existing["shares"]:
        is_same_network = (row["network"], row["site"]) == (net, site_label)
        if is_same_network and row["node"] != own and site is None:
            message = f"another node called {site_label} already shares {net}"
            hint = f"if it is the same network, add `--site {site_label}`; otherwise, choose another site"
            raise LocalError("site-unclear", message, hint)
        if not is_same_network and also_as and also_as in (row["network"], row["range"]):
            message = f"{also_as} already leads to {row['network']} at {row['site'] or row['name']}"
            raise LocalError("range-taken", message, "choose other addresses with --as")
    refused = [row for row in meshes if not row["may_share"] and not try_grant(ask, str(row["id"]), own, networks)]
    if len(refused) == len(meshes):
        options = " ".join(f"--prefix {each}" for each in networks)
        command = f"smeg-cli grant {refused[0]['name']} {own[:ID_SHOWN]} {options}"
        hint = f"run `{command}` on an admin's machine, then run this again"
        raise LocalError("share-not-allowed", f"this node may not share {net} yet", hint)
    ask("share", {"network": net, "site": site_label, "translated": translate, "range": also_as})
    for _ in poll_for(PUBLISH_TIMEOUT):
        rows = [row for row in ask("shares", {})["shares"] if (row["node"], row["network"]) == (own, net)]
        if rows:
            break
    return rows


def _show_shared(net: str, result: Mapping[str, Any]) -> None:
    for problem in result["problems"]:
        report("problem", str(problem["message"]))
        report("hint", str(problem["hint"]))
    if not result["shares"]:
        report("note", f"the members cannot reach {net} yet")
    for row in result["shares"]:
        report("done", f"the members of {row['mesh']} reach {row['network']} through this machine")
        if row["range"]:
            report("note", f"where {row['network']} is also a network of their own, they use {row['range']} instead")
    report("hint", f"to undo this, run `{result['undo']}`")


@click.command()
@click.argument("net", type=network, metavar="NETWORK")
@with_settings
def unshare(settings: CliSettings, net: str) -> None:
    """Stop sharing NETWORK."""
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
