"""`smeg-cli down`, and the steps with which `smeg-cli up` undoes it.

`down` writes the file of `down_marker.py`, and stops the daemon. The service stays enabled, because the unit that
restores the block of an exit at boot is enabled together with it.
"""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from pathlib import Path

import click

from smeg.cli.daemon.process import node_service, require_root
from smeg.cli.program import report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.members import MEMBERS, MemberList
from smeg.commands.meshes import LIST_MESHES, MeshRow
from smeg.config.configuration import Config
from smeg.edges.disk.exit_override import read_exit_override
from smeg.edges.disk.keyfiles import ensure_private_folder, store_errors, sync_folder, write_file
from smeg.edges.host_setup.kill_switch import lift_kill_switch, restore_kill_switch, restore_routing
from smeg.edges.host_setup.reconciler import is_kill_switch_active, is_kill_switch_saved
from smeg.edges.system.commands import run
from smeg.edges.system.daemon_user import as_owner
from smeg.edges.system.down_marker import DOWN, MARKERS, SOCKET, is_daemon_of_machine, is_down
from smeg.edges.system.interfaces import ipv4_addresses, ipv6_addresses, mesh_interfaces
from smeg.edges.system.listeners import listener_at
from smeg.edges.system.processes import arguments_of, path_option, ssh_login
from smeg.edges.system.service import NAME, program
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError
from smeg.replacing import replace
from smeg.steps.configuring import load_config
from smeg.steps.dependents import dependency_warnings

_CLEAN_UP_SECONDS = 60.0
_MARKER_TEXT = b"`smeg-cli down` has written this file. smeg-node does not run until `smeg-cli up` removes it.\n"
_CHOICES = "`smeg-cli down --direct` lifts the kill switch, and `smeg-cli down --keep-block` keeps the internet blocked"


@click.command()
@click.option("--direct", is_flag=True, help="If an exit node is in use, lift the kill switch until `up`.")
@click.option(
    "--keep-block",
    is_flag=True,
    help="If an exit node is in use, keep the kill switch on, which blocks the internet until `up`.",
)
@click.option("--yes", is_flag=True, help="Do not ask, even if you are logged in through the mesh.")
@with_settings
def down(settings: CliSettings, direct: bool, keep_block: bool, yes: bool) -> None:
    """Disconnect this machine from its meshes until `up`.

    The machine stays down after a reboot or an upgrade. It remains a member, and keeps its addresses and settings.

    If the machine uses an exit node, the command asks whether to lift the kill switch. A script must pass --direct or
    --keep-block.
    """
    if direct and keep_block:
        raise click.UsageError("give either --direct or --keep-block")
    if settings.control_socket != SOCKET and os.geteuid() == 0:
        raise click.UsageError(f"this command is only for the smeg-node at {SOCKET}")
    require_root("disconnect this machine")
    config, was_down = load_config(None), is_down()
    folder = config.state_dir
    meshes = _running_meshes(settings)
    lists = [settings.ask(MEMBERS({"mesh": mesh["id"]})) for mesh in meshes]
    _check_not_ephemeral(lists)
    warnings = [sentence for listed in lists for sentence in dependency_warnings(listed)]
    for warning in warnings:
        report("warning", warning)
    if not yes and _is_login_through_mesh(lists):
        _confirm_losing_login(settings)
    if not (direct or keep_block or was_down) and _blocks(config):
        _confirm_lifting(settings)
    # The end of the login must not interrupt the remaining steps.
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    _write_marker()
    _stop(meshes)
    changed = not was_down
    if keep_block:
        changed |= _restore_block(config)
    elif direct or not was_down:
        changed |= as_owner(folder, lambda: lift_kill_switch(folder), bool)
    blocked = _blocks(config) and is_kill_switch_active()
    result = {"down": True, "changed": changed, "blocked": blocked, "dependents": warnings}
    show_done(settings, result, "this machine is down, and stays a member; `smeg-cli up` connects it again")
    if blocked:
        report("note", "internet traffic is blocked by the kill switch; `smeg-cli down --direct` lifts it")
        if not node_service().at_boot:
            report("warning", "a reboot lifts the kill switch; run `smeg-cli down --keep-block` at boot to restore it")


def undo_down() -> None:
    """Let the daemon start again. The block of an exit comes first, so no traffic leaves directly while the daemon
    looks for the exit. Raises `LocalError`, and the machine then stays down."""
    require_root("connect this machine again")
    _restore_block(load_config(None))
    for marker in filter(os.path.lexists, MARKERS):
        with store_errors(f"remove {marker}"):
            marker.unlink()
            sync_folder(marker.parent)


def _restore_block(config: Config) -> bool:
    """Returns whether the block was lifted. Raises `LocalError` if its table cannot be loaded."""
    folder = config.state_dir
    was_lifted = as_owner(folder, lambda: restore_kill_switch(folder), bool)
    try:
        as_owner(folder, lambda: restore_routing(config), object)
    except LocalError as error:
        report("warning", f"the kill switch's routing rules are incomplete: {error.problem.message}")
    return was_lifted


def _running_meshes(settings: CliSettings) -> list[MeshRow]:
    """Empty if no daemon runs. Raises `LocalError` if `up` could not start the running daemon again."""
    try:
        meshes = settings.ask(LIST_MESHES({}))["meshes"]
    except LocalError as error:
        if error.problem.code not in ("daemon-not-running", DOWN):
            raise
        return []
    pid = listener_at(SOCKET).pid
    if not pid or any(Path(word).name == NAME for word in arguments_of(1)):
        raise LocalError("not-the-service", "smeg-node is the main process of a container", "stop the container")
    arguments = arguments_of(pid)
    if not is_daemon_of_machine(path_option(arguments, "--config"), path_option(arguments, "--state-dir")):
        message = "smeg-node was started with its own --config or --state-dir, so `up` could not start it again"
        raise LocalError("not-the-service", message, "stop it the same way you started it")
    return meshes


def _check_not_ephemeral(lists: list[MemberList]) -> None:
    for listed in lists:
        if any(row["self"] and row["ephemeral"] for row in listed["members"]):
            message = f"this machine is an ephemeral member of {listed['mesh']['name']}, so it could not come back"
            raise LocalError("ephemeral", message, "to stop smeg-node and leave, run `smeg-cli service remove`")


def _is_login_through_mesh(lists: list[MemberList]) -> bool:
    """Whether ssh has come to this host's address in a mesh, or from a member or a device to another address."""
    if (login := ssh_login()) is None:
        return False
    in_mesh = {str(each.address) for each in ipv4_addresses() if each.in_mesh}
    in_mesh |= {str(each.address) for each in ipv6_addresses() if each.in_mesh}
    for listed in lists:
        for rows in (listed["members"], listed["statics"]):
            in_mesh |= {address for row in rows for address in (row["address"], row.get("ipv4")) if address}
    return not in_mesh.isdisjoint((str(login.client), str(login.server)))


def _blocks(config: Config) -> bool:
    """Whether this host is set to block the internet traffic that bypasses its exit."""
    folder = config.state_dir

    def read() -> bool:
        return (
            is_kill_switch_saved(folder)
            and not replace(config, exit=read_exit_override(folder)).exit_in_force.or_direct
        )

    return as_owner(folder, read, bool)


def _confirm_losing_login(settings: CliSettings) -> None:
    message = "you are logged in through the mesh, and need another way to this machine to run `up`"
    if not _may_ask(settings):
        raise LocalError("login-through-mesh", message, "to disconnect anyway, add --yes")
    report("warning", message)
    click.confirm("Disconnect anyway?", abort=True, err=True)


def _confirm_lifting(settings: CliSettings) -> None:
    message = "this machine uses an exit node, and its kill switch blocks direct internet traffic"
    if not _may_ask(settings):
        raise LocalError("exit-in-use", message, f"choose: {_CHOICES}")
    report("warning", message)
    report("hint", "to keep the kill switch on, answer no, and run `smeg-cli down --keep-block`")
    click.confirm("Lift the kill switch until `up`?", abort=True, err=True)


def _may_ask(settings: CliSettings) -> bool:
    return settings.machine_format is None and os.isatty(0) and os.isatty(2)


def _write_marker() -> None:
    marker = next(filter(can_write, MARKERS), MARKERS[0])

    def write() -> None:
        if marker == MARKERS[0]:
            with store_errors(f"create {marker.parent}"):
                marker.parent.mkdir(exist_ok=True)
        else:
            ensure_private_folder(marker.parent)
        write_file(marker, _MARKER_TEXT, 0o644)

    as_owner(marker.parent, write, object)


def _stop(meshes: list[MeshRow]) -> None:
    """Stop the daemon, and check that its interfaces are gone. Raises `LocalError`."""
    node_service().stop()
    with suppress(OSError):
        pid = listener_at(SOCKET).pid
        message = f"smeg-node (process {pid}) is still running, because it was not started by systemd"
        raise LocalError("stop-failed", message, f"stop it with `sudo kill -INT {pid}`, and run this command again")

    def left() -> set[str]:
        return mesh_interfaces() & {mesh["interface"] for mesh in meshes} if meshes else mesh_interfaces()

    if left():
        # A daemon that was killed has left its tunnels.
        error = run([str(program()), "--clean-up"], timeout=_CLEAN_UP_SECONDS).error
        if names := sorted(left()):
            message = f"smeg-node is stopped, but {', '.join(names)} can still carry traffic"
            hint = f"run `ip link delete {names[0]}`, and then this command again"
            raise LocalError("stop-failed", f"{message}: {error}" if error else message, hint)
