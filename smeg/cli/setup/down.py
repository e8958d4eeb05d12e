"""Implements `smeg-cli down`, and the steps with which `smeg-cli up` undoes it.

`down` writes a marker file that keeps the daemon from starting, and stops the daemon. The systemd service stays
enabled, because the unit that restores the exit node's kill switch at boot is enabled together with it.
`as_owner` runs a function as the daemon's user if that user owns the folder. Its `result` is the return type.
"""

import os
import shlex
import signal
from contextlib import suppress
from pathlib import Path

import click

from smeg.cli.daemon.process import clean_up_host, node_service, require_root
from smeg.cli.network.kill_switch import change_kill_switch
from smeg.cli.network.kill_switch_check import is_kill_switch_on
from smeg.cli.program import report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.configuring import config_or_defaults, find_config_text, load_config
from smeg.client.dependents import dependency_warnings, last_provider_warnings
from smeg.commands.members import MEMBERS, MemberList
from smeg.commands.meshes import LIST_MESHES, MeshRow
from smeg.commands.shares import SHARES
from smeg.config.configuration import Config
from smeg.edges.disk.files import ensure_private_folder, store_errors, sync_folder, write_file
from smeg.edges.disk.lock import LOCK_FILE, is_locked
from smeg.edges.disk.saved_kill_switch import is_kill_switch_expected
from smeg.edges.exit_setting import with_exit_override
from smeg.edges.system.daemon_user import as_owner
from smeg.edges.system.down_marker import DOWN, MARKERS, SOCKET, is_daemon_of_machine, is_down
from smeg.edges.system.interfaces import ipv4_addresses, ipv6_addresses, mesh_interfaces
from smeg.edges.system.listeners import listener_at
from smeg.edges.system.processes import arguments_of, path_option, ssh_login
from smeg.edges.system.service import NAME
from smeg.edges.system.userspace_mode import has_own_daemon
from smeg.edges.system.writable import can_write
from smeg.edges.underlay.http_proxy import proxy_variables
from smeg.errors import LocalError, suppress_codes

_MARKER_TEXT = b"`smeg-cli down` has written this file. smeg-node does not run until `smeg-cli up` removes it.\n"


@click.command()
@click.option("--direct", is_flag=True, help="If an exit node is in use, lift the kill switch until `up`.")
@click.option("--keep-block", is_flag=True,
              help="If an exit node is in use, keep the kill switch on, which blocks the internet until "
                   "`up`.")  # fmt: skip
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
    if has_own_daemon():
        _stop_own_daemon(settings)
        return

    require_root("disconnect this machine")
    config = load_config(None)
    was_down = is_down()
    meshes: list[MeshRow] = []
    with suppress_codes("daemon-not-running", DOWN):
        meshes = settings.ask(LIST_MESHES({}))["meshes"]
        _check_restartable()
    member_lists = [settings.ask(MEMBERS({"mesh": mesh["id"]})) for mesh in meshes if mesh["state"] != "paused"]
    _check_not_ephemeral(member_lists)

    warnings = _dependency_warnings(settings, member_lists)
    for warning in warnings:
        report("warning", warning)
    if not yes and _is_login_through_mesh(member_lists):
        _confirm_losing_login(settings)

    # Without an option, a first `down` asks and then lifts the kill switch, and a repeated one leaves it as it is.
    lifts_kill_switch = direct or not (keep_block or was_down)
    if lifts_kill_switch and not direct and _is_kill_switch_enabled(config):
        _confirm_lifting_kill_switch(settings)

    # Stopping the daemon may drop this ssh session, which must not interrupt the remaining steps.
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    _write_marker()
    _stop_daemon(meshes)

    changed = not was_down
    if keep_block:
        changed |= _rearm_kill_switch(config)
    elif lifts_kill_switch:
        changed |= change_kill_switch("lift", config.state_dir)
    _report_down(settings, config, changed=changed, warnings=warnings)


def _stop_own_daemon(settings: CliSettings) -> None:
    changed = node_service().remove()
    config = config_or_defaults()
    if is_locked(config.state_dir):
        message = f"a process still uses {config.state_dir}, but does not listen at {settings.control_socket}"
        lock = shlex.quote(str(config.state_dir / LOCK_FILE))
        raise LocalError("stop-failed", message, f"if it runs on this host, stop it with `kill -INT $(cat {lock})`")
    result = {"down": True, "changed": changed, "blocked": False, "dependents": []}
    show_done(settings, result, "your smeg-node is stopped; `smeg-cli up` starts it again")
    if variables := proxy_variables(config, os.environ, own=True):
        report("hint", f"programs in this shell still use its proxy; run `unset {' '.join(variables)}`")


def _report_down(settings: CliSettings, config: Config, changed: bool, warnings: list[str]) -> None:
    blocked = _is_kill_switch_enabled(config) and is_kill_switch_on()
    result = {"down": True, "changed": changed, "blocked": blocked, "dependents": warnings}
    show_done(settings, result, "this machine is down, and stays a member; `smeg-cli up` connects it again")
    if blocked:
        report("note", "internet traffic is blocked by the kill switch; `smeg-cli down --direct` lifts it")
        if not node_service().can_start_at_boot:
            report("warning", "a reboot lifts the kill switch; run `smeg-cli down --keep-block` at boot to restore it")


def undo_down() -> None:
    """Let the daemon start again. The kill switch is restored first, so that no traffic leaks while the daemon connects
    to the exit node. Raises `LocalError`, and the machine then stays down."""
    require_root("connect this machine again")
    _rearm_kill_switch(load_config(None))
    for marker in filter(os.path.lexists, MARKERS):
        with store_errors(f"remove {marker}"):
            marker.unlink()
            sync_folder(marker.parent)


def _rearm_kill_switch(config: Config) -> bool:
    """Restore a kill switch that `down` has lifted. Returns whether there was one. Raises `LocalError` if its nftables
    table cannot be loaded."""
    _, config_text = find_config_text(None)
    changed = change_kill_switch("rearm", config.state_dir, config_text)
    try:
        change_kill_switch("restore-routing", config.state_dir, config_text)
    except LocalError as error:
        report("warning", f"the kill switch's routing rules are incomplete: {error.problem.message}")
    return changed


def _check_restartable() -> None:
    """Raise `LocalError` if `up` could not start the running daemon again."""
    pid = listener_at(SOCKET).pid
    is_in_other_pid_namespace = not pid
    if is_in_other_pid_namespace or any(Path(word).name == NAME for word in arguments_of(1)):
        raise LocalError("not-the-service", "smeg-node is the main process of a container", "stop the container")

    arguments = arguments_of(pid)
    if not is_daemon_of_machine(path_option(arguments, "--config"), path_option(arguments, "--state-dir")):
        message = "smeg-node was started with its own --config or --state-dir, so `up` could not start it again"
        raise LocalError("not-the-service", message, "stop it the same way you started it")


def _dependency_warnings(settings: CliSettings, member_lists: list[MemberList]) -> list[str]:
    warnings = [sentence for member_list in member_lists for sentence in dependency_warnings(member_list)]
    members = (row for member_list in member_lists for row in member_list["members"])
    own = next((row["node"] for row in members if row["self"]), None)
    if own is not None:
        warnings += last_provider_warnings(settings.ask(SHARES({}))["service_addresses"], own)
    return warnings


def _check_not_ephemeral(member_lists: list[MemberList]) -> None:
    for member_list in member_lists:
        if any(row["self"] and row["ephemeral"] for row in member_list["members"]):
            message = f"this machine is an ephemeral member of {member_list['mesh']['name']}, so it could not come back"
            raise LocalError("ephemeral", message, "to stop smeg-node and leave, run `smeg-cli service remove`")


def _is_login_through_mesh(member_lists: list[MemberList]) -> bool:
    """Whether either end of the user's ssh connection is the mesh address of a member or of a device (`statics`)."""
    login = ssh_login()
    if login is None:
        return False

    in_mesh = {str(each.address) for each in ipv4_addresses() if each.in_mesh}
    in_mesh |= {str(each.address) for each in ipv6_addresses() if each.in_mesh}
    for member_list in member_lists:
        for rows in (member_list["members"], member_list["statics"]):
            in_mesh |= {address for row in rows for address in (row["address"], row.get("ipv4")) if address}
    return not in_mesh.isdisjoint((str(login.client), str(login.server)))


def _is_kill_switch_enabled(config: Config) -> bool:
    """Whether this host is configured to block internet traffic that bypasses its exit node."""
    folder = config.state_dir

    def read() -> bool:
        if not is_kill_switch_expected(folder):
            return False
        allows_direct_fallback = with_exit_override(config).exit_in_force.or_direct
        return not allows_direct_fallback

    return as_owner(folder, read, result=bool)


def _confirm_losing_login(settings: CliSettings) -> None:
    message = "you are logged in through the mesh, and need another way to this machine to run `up`"
    if not _is_interactive(settings):
        raise LocalError("login-through-mesh", message, "to disconnect anyway, add --yes")
    report("warning", message)
    click.confirm("Disconnect anyway?", abort=True, err=True)


def _confirm_lifting_kill_switch(settings: CliSettings) -> None:
    message = "this machine uses an exit node, and its kill switch blocks direct internet traffic"
    if not _is_interactive(settings):
        lift = "`smeg-cli down --direct`"
        keep = "`smeg-cli down --keep-block`"
        hint = f"choose: {lift} lifts the kill switch, and {keep} keeps the internet blocked"
        raise LocalError("exit-in-use", message, hint)
    report("warning", message)
    report("hint", "to keep the kill switch on, answer no, and run `smeg-cli down --keep-block`")
    click.confirm("Lift the kill switch until `up`?", abort=True, err=True)


def _is_interactive(settings: CliSettings) -> bool:
    return settings.machine_format is None and os.isatty(0) and os.isatty(2)


def _write_marker() -> None:
    preferred = MARKERS[0]  # The other marker is for machines with a read-only /etc.
    marker = next(filter(can_write, MARKERS), preferred)

    def write() -> None:
        if marker == preferred:
            with store_errors(f"create {marker.parent}"):
                marker.parent.mkdir(exist_ok=True)
        else:
            ensure_private_folder(marker.parent)
        write_file(marker, _MARKER_TEXT, 0o644)

    as_owner(marker.parent, write, result=object)


def _stop_daemon(meshes: list[MeshRow]) -> None:
    """Stop the daemon, and check that its interfaces are gone. Raises `LocalError`."""
    node_service().stop()
    with suppress(OSError):  # The expected case: nothing listens on the socket any more.
        pid = listener_at(SOCKET).pid
        message = f"smeg-node (process {pid}) is still running, because it was not started by systemd"
        raise LocalError("stop-failed", message, f"stop it with `sudo kill -INT {pid}`, and run this command again")

    def remaining_interfaces() -> set[str]:
        if not meshes:
            return mesh_interfaces()
        return mesh_interfaces() & {mesh["interface"] for mesh in meshes}

    if remaining_interfaces():
        error = clean_up_host().error
        if names := sorted(remaining_interfaces()):
            message = f"smeg-node is stopped, but {', '.join(names)} can still carry traffic"
            hint = "run `smeg-node --clean-up`, and then this command again"
            raise LocalError("stop-failed", f"{message}: {error}" if error else message, hint)
