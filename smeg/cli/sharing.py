"""`smeg-cli share`, `unshare` and `shares`: networks behind nodes that other members reach."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import asdict
from ipaddress import ip_network
from typing import Any

import click

from smeg.cli.granting import try_grant
from smeg.cli.network_parameters import network
from smeg.cli.parameters import name
from smeg.cli.polling import poll_for
from smeg.cli.program import UNHEALTHY, Ask, report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import ID_SHOWN, Cell, Row, rows_of, show_rows
from smeg.dns_labels import label_or_text
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.underlay import source_address
from smeg.errors import LocalError, Problem

PUBLISH_TIMEOUT = 10.0
"""Seconds to wait until a new share is published."""
WITHHELD_TIMEOUT = 2.0
"""Seconds to wait while a share is withheld. The reason may be from before the command."""
_ANY_PORT = 9


@click.command()
@click.argument("net", type=network, metavar="NETWORK")
@click.option("--as", "also_as", type=network, metavar="RANGE",
              help="Other addresses for the same machines, in case another site uses NETWORK too.")  # fmt: skip
@click.option("--site", type=name, help="A name for the location of the network. Default: the name of this node.")
@click.option("--translate/--no-translate", default=True,
              help="With --no-translate, machines there see the members' addresses, and need a route.")  # fmt: skip
@click.option("--both-ways", is_flag=True,
              help="Let machines there begin connections to members and to other shared networks.")  # fmt: skip
@with_settings
def share(
    settings: CliSettings, net: str, also_as: str | None, site: str | None, translate: bool, both_ways: bool
) -> int:
    """Let all members reach NETWORK through this machine, such as 192.168.1.0/24.

    Machines there need no change, and reach the members only with --both-ways. This applies after a reboot too.
    If two machines in one network share it with the same --site, each takes over when the other fails.

    The exit status is 3 if the setting is saved, but the members do not reach the network yet.
    """
    result = share_network(settings.ask, net, site, translate, also_as or "", both_ways)
    settings.show({**result, "undo": f"smeg-cli unshare {net}"}, _show_shared)
    return UNHEALTHY if result["problems"] else 0


def share_network(
    ask: Ask, net: str, site: str | None, translate: bool, also_as: str, both_ways: bool = False
) -> dict[str, Any]:
    """Share a network in all meshes that allow it. The arguments are the options of `share`. Raises `LocalError`.

    `shares` in the result has a row for each mesh in which the share is published. `problems` is empty if these are
    all. `router_routes` has the routes that the network's router needs for `both_ways`.
    """
    networks = [net, also_as] if also_as else [net]
    existing = ask("shares", {"networks": networks})
    status = ask("status", {})
    own = str(status["node"])
    meshes = existing["meshes"]
    if not meshes:
        raise LocalError("no-mesh", "this node is not in a mesh", "join one with `smeg-cli up CODE`")
    if both_ways and "ipv4_network" not in meshes[0]:
        hint = "run `smeg-cli service restart`, so that the new version runs"
        raise LocalError("daemon-too-old", "the running smeg-node does not know --both-ways", hint)
    meshes = [row for row in meshes if row.get("exported", True)]
    if not meshes:
        hint = "change that key in the configuration, and run `smeg-cli reload`"
        raise LocalError("share-not-exported", f"exportRoutes keeps {net} out of every mesh", hint)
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
    request = {"network": net, "site": site_label, "translated": translate, "range": also_as}
    ask("share", {**request, "both_ways": True} if both_ways else request)
    expected = [row for row in meshes if row not in refused]
    # The row of an earlier command for this network may still be there. Those of IPv6 have fewer details.
    details = {"site": site_label, "translated": translate} if ip_network(net).version == 4 else {}
    details |= {"both_ways": both_ways} | ({"range": also_as} if also_as else {})
    rows, withheld = _await_rows(ask, {"node": own, "network": net, **details}, len(expected))
    problems = _why_unpublished(ask, net, withheld) if len(rows) < len(expected) else []
    published = [mesh for mesh in expected if both_ways and any(row["mesh"] == mesh["name"] for row in rows)]
    return {"shares": rows, "problems": problems, "router_routes": _router_routes(net, published)}


def _await_rows(ask: Ask, wanted: Row, count: int) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    """Wait until `shares` has this many rows with the `wanted` fields. Returns them, and the rows of `withheld`."""
    patient_until = time.monotonic() + WITHHELD_TIMEOUT
    for _ in poll_for(PUBLISH_TIMEOUT):
        answer = ask("shares", {})
        rows, withheld = (
            [row for row in rows_of(answer, part) if all(row.get(key, value) == value for key, value in wanted.items())]
            for part in ("shares", "withheld")
        )
        if len(rows) >= count or (len(rows) + len(withheld) >= count and time.monotonic() > patient_until):
            break
    return rows, withheld


def _why_unpublished(ask: Ask, net: str, withheld: Sequence[Row]) -> list[dict[str, Any]]:
    """At least one problem."""
    if found := [each for each in rows_of(ask("status", {}), "problems") if net in str(each["message"])]:
        return found
    reasons = [f"{net} is not offered in {row['mesh']}: {row['reason']}" for row in withheld]
    hint = "see `smeg-cli status`; the node offers the network by itself as soon as it can"
    return [asdict(Problem("not-published", each, hint)) for each in reasons or [f"{net} is not published yet"]]


def _router_routes(net: str, meshes: Sequence[Row]) -> list[dict[str, str]]:
    """The route into each mesh. `via` is this host's address towards the network, or empty if it has none."""
    shared = ip_network(net)
    # The first address of a network may be one for broadcasts, to which no socket connects.
    via = source_address(Endpoint(str(shared[min(1, shared.num_addresses - 1)]), _ANY_PORT))
    field = "ipv4_network" if shared.version == 4 else "prefix"
    return [{"mesh": mesh["name"], "to": mesh[field], "via": str(via or "")} for mesh in meshes]


def _show_shared(result: Row) -> None:
    for problem in result["problems"]:
        report("problem", str(problem["message"]))
        report("hint", str(problem["hint"]))
    if not result["shares"]:
        report("note", "the setting is saved, but the members cannot reach the network yet")
    for row in result["shares"]:
        report("done", f"the members of {row['mesh']} reach {row['network']} through this machine")
        if row["range"]:
            report("note", f"where {row['network']} is also a network of their own, they use {row['range']} instead")
    for route in result["router_routes"]:
        needed = f"{route['to']} via {route['via'] or 'this machine'}"
        report("note", f"to reach {route['mesh']}, the network needs a route in its router: {needed}")
    if result["router_routes"]:
        report("note", "if this machine is that router, no route is needed")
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


def _show_shares(result: Row) -> None:
    columns: dict[str, Cell] = {
        "NETWORK": "network",
        "ALSO AS": "range",
        "THROUGH": "name",
        "SITE": "site",
        "MESH": "mesh",
        "STATE": "state",
    }
    show_rows(rows_of(result, "shares"), columns, ("SITE",))
    for row in rows_of(result, "shares"):
        if row.get("both_ways"):
            report("note", f"{row['network']} at {row['name']} is shared both ways in {row['mesh']}")
        if row.get("declined"):
            report("note", f"this node declines {row['network']} in {row['mesh']}, because of importRoutes")
    for row in rows_of(result, "withheld"):
        report("note", f"{row['name']} does not offer {row['network']} in {row['mesh']} at the moment: {row['reason']}")
