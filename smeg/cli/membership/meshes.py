"""Implements `smeg-cli list-meshes`, `leave-mesh` and `accept-loss`, and prints a mesh that was joined or created."""

import sys

import click

from smeg.cli.membership.removal_warnings import report_cancelled_tokens, warn_and_pause
from smeg.cli.output import Cell, Row, confirm, labelled_fields, short_id, show_fields, show_rows
from smeg.cli.parameters import mesh_argument, mesh_or_dormant_argument
from smeg.cli.program import UNHEALTHY, report, report_with_hint, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.ipv4 import own_ipv4
from smeg.commands.exits import EXITS, ExitList
from smeg.commands.meshes import (
    ACCEPT_LOSS,
    LEAVE_MESH,
    LIST_MESHES,
    REMOVAL_LOSSES,
    AcceptedLoss,
    JoinedMesh,
    LeaveRequest,
    LeftMesh,
    MeshList,
)
from smeg.errors import SmegError


@click.command("list-meshes")
@with_settings
def list_meshes(settings: CliSettings) -> None:
    """List the meshes that this node is in."""
    settings.show(settings.ask(LIST_MESHES({})), show_meshes)


def show_meshes(result: MeshList) -> None:
    columns: dict[str, Cell[Row]] = {
        "NAME": "name",
        "ID": lambda row: short_id(row, "id"),
        "INTERFACE": "interface",
        "MEMBERS": "members",
        "ALIVE": "alive",
        "LEADER": lambda row: str(row.get("leader_name") or short_id(row, "leader")),
        "STATE": "state",
    }
    show_rows(result["meshes"], columns, optional=("LEADER", "ID"))


@click.command("leave-mesh")
@mesh_or_dormant_argument
@click.option("--yes", is_flag=True, help="Do not ask or pause, and delete the admin key and the root key.")
@with_settings
def leave_mesh(settings: CliSettings, mesh: str, yes: bool) -> int:
    """Leave MESH and remove its interface from this node.

    The other members are informed, and the keys of this node are deleted. An admin's role and tokens end, and the exit
    status is 3 if no member confirms that. Deleting an admin key or the root key needs a confirmation or --yes. Without
    it they stay on disk, and the last admin keeps its role. They also stay if the root key was never saved.
    """
    request = LeaveRequest(mesh=mesh)
    if _confirm_leave(settings, mesh, yes):
        request["delete_keys"] = True
    left = settings.ask(LEAVE_MESH(request))
    settings.show(left, lambda result: _show_left(mesh, result))
    _warn_of_kill_switch(settings, left)
    is_undelivered = any(each["code"] == "not-delivered" for each in left.get("warnings", ()))
    return UNHEALTHY if is_undelivered else 0


def _confirm_leave(settings: CliSettings, mesh: str, yes: bool) -> bool:
    """Report what the mesh would lose. Returns whether to delete admin and root keys. Raises `click.Abort`."""
    impact = settings.ask(REMOVAL_LOSSES({"mesh": mesh, "node": None}))
    has_keys = impact.get("has_keys", False)
    will_ask = has_keys and not yes and settings.can_ask
    warn_and_pause(impact["losses"], yes or will_ask)
    if will_ask:
        question = f"Leave {mesh}, and delete this machine's admin and root keys, unless the root key was never saved?"
        return confirm(question, abort=True)
    return has_keys and yes


def _show_left(mesh: str, result: LeftMesh) -> None:
    report("done", f"left {mesh}")
    if result.get("role_ended"):
        report("done", f"this machine is no longer an admin of {mesh}")
    report_cancelled_tokens(result.get("cancelled_tokens", ()))
    for warning in result.get("warnings", ()):
        report_with_hint("warning", warning)
    if result.get("keys"):
        report("keys", f"its root and admin keys are still in {result['keys']}; anyone with them may control the mesh")


def _warn_of_kill_switch(settings: CliSettings, left: LeftMesh) -> None:
    """The choice of an exit node outlives its mesh, so that no traffic leaves directly by surprise."""
    try:
        exits = settings.ask(EXITS({}))
    except SmegError as error:
        # The node has left all the same, so the command has not failed.
        report("warning", f"cannot tell whether the kill switch blocks internet traffic: {error.problem.message}")
        return
    is_set = exits["uses"] or exits["paused_until"]
    if not is_set or exits["or_direct"] or _has_exit_elsewhere(exits, left):
        return
    effect = "blocks internet traffic" if exits["uses"] else "will block internet traffic when the pause ends"
    report("warning", f"this host is still set to use an exit node, and has none left, so the kill switch {effect}")
    report("hint", "to use the internet directly, run `smeg-cli exit off`")


def _has_exit_elsewhere(exits: ExitList, left: LeftMesh) -> bool:
    """The daemon may still list the mesh that it has just left. During a pause, it lists no exit node as chosen."""
    meshes = {each["name"] for each in exits["meshes"] if each["id"] != left["mesh"]["id"]}
    remaining = [row["node"] for row in exits["exits"] if row["mesh"] in meshes]
    return bool(remaining) if exits["paused_until"] else any(node in exits["uses_exits"] for node in remaining)


@click.command("accept-loss")
@mesh_argument
@with_settings
def accept_loss(settings: CliSettings, mesh: str) -> None:
    """Continue without the data that a damaged database has lost.

    This node then refuses all older tokens, evicted machines and admins can return, and guests can lose their limits.
    Apply lost access rules again first, or all ports will be open.
    """
    settings.show(settings.ask(ACCEPT_LOSS({"mesh": mesh})), _show_accepted)


def _show_accepted(result: AcceptedLoss) -> None:
    if not result["changed"]:
        report("done", "no documents are missing, so nothing was changed")
        return
    report("done", f"this node continues without the lost documents ({result['lost']})")
    report("note", "it refuses all tokens that were created until now; other members may still accept them")
    report("warning", "evicted machines and admins can return: check `smeg-cli members` and `smeg-cli admin list`")
    report("warning", "owners, tags and expiries may be gone, also those of guests: check `smeg-cli owners`")
    if result["has_rules"]:
        report("hint", "check the access rules with `smeg-cli rules show`")
    else:
        report("warning", "this node has no access rules, so all traffic is allowed until `smeg-cli rules apply`")


def show_membership(result: JoinedMesh, ipv4: str | None = None) -> None:
    mesh: Row = result["mesh"]
    fields = [*labelled_fields(mesh, "name", "id"), *labelled_fields(result, "address")]
    if ipv4:
        fields.append(("ipv4", ipv4))
    show_fields([*fields, *labelled_fields(result, "interface")])


def show_new_membership(settings: CliSettings, result: JoinedMesh) -> None:
    """Only a terminal gets the IPv4 address, so that a script does not wait for it."""
    show_membership(result, own_ipv4(settings.ask, result) if sys.stdout.isatty() else None)
