"""`smeg-cli`: its commands. Most of them send one command to the daemon and show the result.

The names of meshes and nodes are sent as they were typed, and the daemon resolves them. Tokens are never in the
arguments of a command. No module that is slow to import is loaded here, so that a command answers immediately.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

import click

from smeg import __version__
from smeg.cli import names, sharing, views
from smeg.cli.admins import admin, root
from smeg.cli.backups import backup, restore
from smeg.cli.configuring import config
from smeg.cli.connectivity import converge, ping
from smeg.cli.doctor import doctor
from smeg.cli.evicting import evict
from smeg.cli.exits import exit_, warn_of_block
from smeg.cli.exporting import delete_static, export
from smeg.cli.granting import grant, revoke
from smeg.cli.graphs import get_graph
from smeg.cli.history import history
from smeg.cli.inviting import cancel_token, invite, list_tokens
from smeg.cli.joining import join_mesh
from smeg.cli.losses import warn_of_losses, yes_option
from smeg.cli.parameters import MESH, NODE, MeshArgument, mesh_argument, one_of
from smeg.cli.program import UNHEALTHY, Program, report, shared_options, with_settings
from smeg.cli.queries import query_mesh
from smeg.cli.rekeying import rotate_key
from smeg.cli.rules import rules, show_allowed
from smeg.cli.service import service
from smeg.cli.settings import CliSettings
from smeg.cli.shells import completion, manual
from smeg.cli.up import up
from smeg.cli.watching import watch
from smeg.errors import LocalError


class SmegCli(Program):
    sections: ClassVar = {
        "Get started": ("up", "invite", "service"),
        "Meshes": ("new-mesh", "join-mesh", "leave-mesh", "list-meshes", "members", "evict", "rotate-key"),
        "Networks": ("share", "unshare", "shares", "ipv4", "exit"),
        "Watch": ("status", "watch", "get-graph", "query-mesh", "metrics"),
        "Find problems": ("doctor", "ping", "why", "routes", "plan", "converge"),
        "Describe this node to others": ("put-alias", "put-description", "set-service", "delete-service"),
        "Rules": ("rules", "grant", "revoke"),
        "Admins": ("admin", "root", "list-tokens", "cancel-token", "history"),
        "Devices without smeg-node": ("export", "delete-static"),
        "Configuration and backup": ("config", "reload", "backup", "restore"),
        "Shell": ("completion", "manual"),
    }


_FROM_OTHER_MODULES = (
    up, invite, service, join_mesh, exit_, evict, rotate_key, *sharing.COMMANDS, watch, get_graph, query_mesh, doctor,
    ping, converge, *names.COMMANDS, rules, grant, revoke, admin, root, list_tokens, cancel_token, history, export,
    delete_static, config, backup, restore, completion, manual,
)  # fmt: skip


@click.group(cls=SmegCli, commands=_FROM_OTHER_MODULES, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(__version__, prog_name="smeg-cli")
@shared_options
def main() -> None:
    """Create, join and inspect WireGuard meshes, through smeg-node on this machine.

    A MESH or NODE is its name, its id, or the start of its id if that is unique. Leave MESH out if there is only one.

    Exit status: 0 success, 1 failure, 2 wrong usage, 3 a problem was found (status, doctor, converge, config check).
    """


@main.command("new-mesh")
@click.argument("name")
@click.option("--ipv4", type=sharing.mesh_range_or_none, metavar="RANGE|none",
              help="The IPv4 network of the members, such as 10.20.0.0/16. Default: an unused one.")  # fmt: skip
@with_settings
def new_mesh(settings: CliSettings, name: str, ipv4: str | None) -> None:
    """Create a mesh with this node as its first member.

    This node gets its admin key, and so can invite and evict others.
    """
    result = settings.ask("new-mesh", {"name": name})
    sharing.start_ipv4(settings.ask, result, ipv4)
    settings.show(result, views.made_mesh)


@main.command("leave-mesh")
@mesh_argument
@yes_option
@with_settings
def leave_mesh(settings: CliSettings, mesh: str, yes: bool) -> None:
    """Leave MESH and remove its interface from this node.

    The other members are informed, and the keys of this node are deleted. But if this node has the root key or an admin
    key of the mesh, that key stays on disk, and the command prints where.
    """
    warn_of_losses(settings, mesh, None, yes)
    settings.show(settings.ask("leave-mesh", {"mesh": mesh}), lambda result: _show_left(mesh, result))


def _show_left(mesh: str, result: Mapping[str, Any]) -> None:
    report("done", f"left {mesh}")
    if result.get("keys"):
        report("keys", f"its root and admin keys are still in {result['keys']}; anyone with them controls the mesh")


@main.command("list-meshes")
@with_settings
def list_meshes(settings: CliSettings) -> None:
    """List the meshes that this node is in."""
    settings.show(settings.ask("list-meshes", {}), views.meshes)


@main.command()
@mesh_argument
@click.option("--state", "states", type=one_of(["alive", "daemon-down", "pruned", "quarantined"]), multiple=True,
              help="Show only members in this state; can be repeated.")  # fmt: skip
@with_settings
def members(settings: CliSettings, mesh: str, states: tuple[str, ...]) -> None:
    """List the members of MESH and their state.

    The state is what this node sees; other members may see another.
    """
    which = {"state": list(states)} if states else {}
    settings.show(settings.ask("members", {"mesh": mesh, **which}), views.members)


@main.command()
@mesh_argument
@click.option("--without", type=NODE, multiple=True, metavar="NODE",
              help="Show only what would change if NODE failed; can be repeated.")  # fmt: skip
@with_settings
def plan(settings: CliSettings, mesh: str, without: tuple[str, ...]) -> None:
    """Show the interface of MESH and pending changes to it."""
    hypothetical = {"without": list(without)} if without else {}
    settings.show(settings.ask("plan", {"mesh": mesh, **hypothetical}), views.changes if without else views.plan)


@main.command()
@click.argument("mesh", type=MESH, required=False)
@click.option("--offered", is_flag=True, help="Show what this node advertises, not what it has learned.")
@with_settings
def routes(settings: CliSettings, mesh: str | None, offered: bool) -> None:
    """List the routes that members advertise, and which are used."""
    result = settings.ask("routes", {"mesh": mesh})
    settings.show(result, views.offers if offered else views.routes)


@main.command()
@click.argument("source", type=NODE, cls=MeshArgument, required=False)
@click.argument("destination", type=NODE)
@click.option("--port", help="Show whether the rules allow this port, such as 443, 53/udp or ssh.")
@with_settings
def why(settings: CliSettings, source: str | None, destination: str, port: str | None) -> None:
    """Explain how packets reach a member or an address.

    For each hop it says which rule chose it. With --port or SOURCE, it says instead which of the mesh's rules lets
    SOURCE, or this node, reach DESTINATION.
    """
    if source is None and port is None:
        settings.show(settings.ask("why", {"destination": destination}), views.why)
        return
    settings.show(settings.ask("why", {"source": source, "destination": destination, "port": port}), show_allowed)


@main.command()
@with_settings
def reload(settings: CliSettings) -> None:
    """Apply a changed configuration without dropping tunnels.

    The command lists what changed, and which settings need a restart of smeg-node. If the file has a mistake, nothing
    changes.
    """
    settings.show(settings.ask("reload", {}), _show_reloaded)


def _show_reloaded(result: Mapping[str, Any]) -> None:
    changed, restart = (" ".join(map(str, result.get(name) or ())) for name in ("changed", "restart"))
    report("done", f"changed: {changed}" if changed else "nothing has changed")
    if restart:
        report("hint", f"run `smeg-cli service restart` to apply {restart}")


@main.command()
@click.argument("mesh", type=MESH, required=False)
@with_settings
def status(settings: CliSettings, mesh: str | None) -> int:
    """Show whether smeg-node and its meshes are healthy.

    The exit status is 3 if they are not.
    """
    try:
        result = settings.ask("status", {"mesh": mesh})
    except LocalError as error:
        warn_of_block(error)
        raise
    settings.show(result, views.status)
    return 0 if result.get("healthy") is True else UNHEALTHY


@main.command()
@with_settings
def metrics(settings: CliSettings) -> None:
    """Print the metrics of smeg-node as Prometheus gets them.

    `smeg-cli manual metrics` explains each one.
    """
    settings.show(settings.ask("metrics", {}), lambda result: click.echo(str(result.get("text", "")), nl=False))


if __name__ == "__main__":
    main()
