"""Implements `smeg-cli routes` (the routing table) and `plan` (the desired state of a WireGuard interface)."""

import click

from smeg.cli.output import Cell, cell_text, show_fields, show_rows
from smeg.cli.parameters import MESH, NODE, mesh_argument
from smeg.cli.program import with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.routes import PLAN, ROUTES, InterfacePlan, PeerRow, RouteList, RouteRow


@click.command()
@click.argument("mesh", type=MESH, required=False)
@click.option("--offered", is_flag=True, help="Show what this node advertises, not what it has learned.")
@with_settings
def routes(settings: CliSettings, mesh: str | None, offered: bool) -> None:
    """List the routes that members advertise, and which are used.

    These are IPv6 routes. `smeg-cli shares` lists the IPv4 subnets.
    """
    settings.show(settings.ask(ROUTES({"mesh": mesh})), show_advertised if offered else show_routes)


def show_routes(result: RouteList) -> None:
    columns: dict[str, Cell[RouteRow]] = {
        "MESH": "mesh",
        "PREFIX": "prefix",
        "VIA": "via",
        "PATH": lambda row: _chain(row["path"]),
        "BRIDGES": lambda row: _chain(row["bridges"]),
        "STATE": "state",
        "PARTS": "parts",  # The subnets of a load-balanced prefix that use this route.
        "REASON": "rule",
    }
    show_rows(result["routes"], columns, optional=("PARTS", "BRIDGES", "PATH", "MESH"))


def show_advertised(result: RouteList) -> None:
    """Print the routes that this node advertises. BEHIND names the subnet router or exit node that originates one."""
    if rows := result["offers"]:
        columns = {"INTO": "mesh", "PREFIX": "prefix"}
        show_rows(rows, {**columns, "THROUGH": lambda row: _chain(row["path"]), "BEHIND": "behind"})
    else:
        click.echo("this node advertises nothing", err=True)


def _chain(names: list[str] | None) -> str:
    """Join the names of meshes or bridges in the order in which a packet crosses them."""
    return " > ".join(names or ()) or "-"


@click.command()
@mesh_argument
@click.option("--without", type=NODE, multiple=True, metavar="NODE",
              help="Show only what would change if NODE failed; can be repeated.")  # fmt: skip
@with_settings
def plan(settings: CliSettings, mesh: str, without: tuple[str, ...]) -> None:
    """Show the WireGuard interface of MESH, and pending changes."""
    result = settings.ask(PLAN({"mesh": mesh, "without": list(without)}))
    settings.show(result, show_changes if without else show_plan)


def show_plan(result: InterfacePlan) -> None:
    fields = ("interface", "public_key", "listen_port", "mtu")
    scalars = [(name.replace("_", " "), str(result.get(name, ""))) for name in fields]
    show_fields([*scalars, ("addresses", cell_text(result, "addresses")), ("routes", cell_text(result, "routes"))])
    click.echo()
    columns: dict[str, Cell[PeerRow]] = {
        "NAME": "name",
        "PUBLIC KEY": "public_key",
        "ENDPOINT": "endpoint",
        "ALLOWED IPS": "allowed_ips",
        "KEEPALIVE": lambda row: str(row["keepalive"] or "off"),
    }
    show_rows(result["peers"], columns)
    if result["changes"]:
        click.echo("\nnot yet applied:")
        show_changes(result)


def show_changes(result: InterfacePlan) -> None:
    if rows := result["changes"]:
        show_rows(rows, {"OPERATION": "operation", "ON": "subject", "GAINS": "gains", "LOSES": "loses"})
    else:
        click.echo("nothing would change", err=True)
