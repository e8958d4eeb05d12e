"""Implements `smeg-cli bridge`, which makes this machine route between its meshes."""

from collections import Counter

import click

from smeg.cli.outdated_devices import noting_outdated_devices
from smeg.cli.output import show_rows
from smeg.cli.parameters import MESH
from smeg.cli.program import report, report_with_hint, shared_options, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.bridges import switch_bridge
from smeg.commands.bridges import BRIDGES, BridgeDirection, BridgedMesh, BridgeList
from smeg.commands.values import SHORT_ID_LENGTH

_REACH = {
    "open": "everything: {destination} has no access rules",
    "limited": "what the rules of {destination} allow",
    "denied": "nothing: no rule of {destination} allows it",
    "filtered": "nothing: exportRoutes withholds a route",
    "guest": "nothing: a guest cannot be a bridge",
    "unknown": "unknown: see `smeg-cli status`",
}
_meshes_argument = click.argument("meshes", type=MESH, nargs=-1, metavar="[MESH]...")


@click.group()
@shared_options
def bridge() -> None:
    """Route IPv6 between meshes that this machine is in.

    Each mesh keeps its own admins and access rules.
    """


@bridge.command()
@_meshes_argument
@with_settings
def on(settings: CliSettings, meshes: tuple[str, ...]) -> None:
    """Bridge each MESH, or all that this machine is in now.

    All bridged meshes reach each other, also those from an earlier `bridge on`. A mesh that is joined later stays
    isolated.
    """
    with noting_outdated_devices(settings):
        settings.show(switch_bridge(settings.ask, {"on": True, "meshes": list(meshes)}), _show_change)


@bridge.command()
@_meshes_argument
@with_settings
def off(settings: CliSettings, meshes: tuple[str, ...]) -> None:
    """Stop bridging each MESH, or all."""
    settings.show(switch_bridge(settings.ask, {"on": False, "meshes": list(meshes)}), _show_change)


@bridge.command("list")
@with_settings
def list_(settings: CliSettings) -> None:
    """Show which meshes reach each other through this machine."""
    settings.show(settings.ask(BRIDGES({})), _show_list)


def _show_change(result: BridgeList) -> None:
    report("done", _summary(result))
    _show_directions(result)


def _show_list(result: BridgeList) -> None:
    report("note", _summary(result))
    _show_directions(result)


def _labels(result: BridgeList) -> dict[str, str]:
    """By id, what commands call each mesh: its name, unless another mesh has it too."""
    counts = Counter(mesh["name"] for mesh in result["meshes"])
    is_unique = {name: count == 1 for name, count in counts.items()}
    return {m["id"]: m["name"] if is_unique[m["name"]] else m["id"][:SHORT_ID_LENGTH] for m in result["meshes"]}


def _summary(result: BridgeList) -> str:
    if not result["directions"]:
        return "this machine bridges no meshes"
    labels = _labels(result)

    def label(mesh: BridgedMesh) -> str:
        return labels[mesh["id"]] + (" (by advertiseRoutes)" if mesh["configured"] else "")

    bridged = ", ".join(label(mesh) for mesh in result["meshes"] if mesh["bridged"])
    isolated = ", ".join(label(mesh) for mesh in result["meshes"] if not mesh["bridged"])
    return f"this machine bridges {bridged}" + (f", but not {isolated}" if isolated else "")


def _show_directions(result: BridgeList) -> None:
    if not result["directions"]:
        return
    labels = _labels(result)

    def source(row: BridgeDirection) -> str:
        return labels[row["source"]["id"]]

    def destination(row: BridgeDirection) -> str:
        return labels[row["destination"]["id"]]

    def reach(row: BridgeDirection) -> str:
        return _REACH[row["state"]].format(destination=destination(row))

    show_rows(result["directions"], {"FROM": source, "TO": destination, "REACHES": reach})
    for problem in result["problems"]:
        report_with_hint("warning", problem)
    denied = [row for row in result["directions"] if row["state"] == "denied"]
    for row in denied:
        # Only an admin who is in both meshes can sign `mesh:NAME`. Any admin can sign the prefix.
        is_admin = row["destination"]["admin"]
        name = f"mesh:{source(row)}" if is_admin and source(row) == row["source"]["name"] else row["source"]["prefix"]
        command = f"`smeg-cli rules edit {destination(row)}`" + ("" if is_admin else " on an admin of that mesh")
        report("hint", f'to allow {source(row)}, add a rule like {{from: "{name}", to: MACHINE}} with {command}')
    if denied:
        report("note", "such a rule leaves out meshes beyond further bridges; `smeg-cli routes` shows their prefixes")
