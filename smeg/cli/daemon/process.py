"""Starts and restarts this machine's smeg-node, for `smeg-cli up` and `smeg-cli service`."""

import os
import time
from pathlib import Path

from smeg.cli.daemon.config import check_startable
from smeg.cli.program import report
from smeg.cli.settings import DAEMON_ABSENT, CliSettings
from smeg.client.configuring import config_or_defaults
from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.node import STATUS
from smeg.commands.values import Changed
from smeg.edges.control import default_socket
from smeg.edges.control_socket.control_group import API_GROUP, VIEWERS, lacks_default_group
from smeg.edges.disk.files import ensure_private_folder
from smeg.edges.netstack.building import build_if_missing
from smeg.edges.system.accounts import make_group
from smeg.edges.system.commands import CommandResult, run
from smeg.edges.system.service import Background, Service, executable_path
from smeg.edges.system.service import service as service_manager
from smeg.edges.system.systemctl import REPORT_AFTER
from smeg.edges.system.userspace_mode import has_own_daemon
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError, suppress_codes
from smeg.util.default_paths import control_socket, default_folders

NO_AUTOSTART_HINT = "smeg-node will not start at boot on this machine: run this command again after every boot"
_IDLE_TIMEOUT_SECONDS = 30.0
"""How long a starting daemon may be idle in total. Time in which it uses or awaits the CPU or disk does not count."""
_START_TIMEOUT_SECONDS = 300.0

_CLEAN_UP_SECONDS = 60.0


def daemon_answers(settings: CliSettings) -> bool:
    """Whether the daemon responds. With --socket, its absence raises `LocalError`: smeg-cli cannot start that one."""
    absent_codes = DAEMON_ABSENT if settings.socket is None else ()
    with suppress_codes(*absent_codes):
        settings.ask(STATUS({}))
        return True
    return False


def check_may_start() -> None:
    if os.geteuid() != 0 and not has_own_daemon():
        hint = "run this as root, such as `sudo smeg-cli up`; or join without root, with `smeg-cli up --userspace`"
        raise LocalError("needs-root", "smeg-node is not running, and only root can start it", hint)


def require_root(action: str) -> None:
    """Raises `LocalError` if this user is not root. `action` completes the message "only root can ..."."""
    if os.geteuid() != 0:
        raise LocalError("needs-root", f"only root can {action}", "run this as root")


class Running(Changed):
    started: bool  # Whether this command has started the daemon.
    at_boot: bool  # Whether the daemon will start at boot.


def ensure_running(settings: CliSettings) -> Running:
    """Start the daemon unless it is running, wait until it responds, and enable it at boot. Raises `LocalError`."""
    must_start = not daemon_answers(settings)
    manager = node_service()
    was_at_boot = manager.can_start_at_boot
    if must_start:
        check_may_start()
        _make_default_groups()
        _build_helper_if_used()
        manager.start()
        _await_daemon(settings.ask, manager)
    elif os.geteuid() == 0:
        manager.enable_at_boot()
    at_boot = manager.can_start_at_boot
    return {"started": must_start, "at_boot": at_boot, "changed": must_start or at_boot != was_at_boot}


def restart_daemon(settings: CliSettings) -> None:
    """Restart the daemon, unless its configuration is invalid, and wait until it responds. Raises `LocalError`."""
    try:
        check_startable()
    except LocalError as error:
        hint = f"{error.problem.hint}; smeg-node was not restarted"
        raise LocalError(error.problem.code, error.problem.message, hint) from None
    _build_helper_if_used()
    manager = node_service()
    manager.restart()
    _await_daemon(settings.ask, manager)


def admit_group(settings: CliSettings, group: str) -> None:
    """Restart the running daemon if its control socket lacks this default group, and say so. Raises `LocalError`."""
    if not lacks_default_group(settings.control_socket, group):
        return
    report("note", f"restarting smeg-node, because its control socket is not open to the group {group}")
    restart_daemon(settings)
    if lacks_default_group(settings.control_socket, group):
        report("warning", f"{settings.control_socket} is still not open to the group {group}")
        report("hint", "check that its file system supports POSIX ACLs")


def _build_helper_if_used() -> None:
    if config_or_defaults().backend == "netstack":
        build_if_missing(_report_wait, lambda text: report("warning", text))


def _make_default_groups() -> None:
    """The daemon looks them up only when it starts. It also runs without them, such as where /etc is read-only."""
    if os.geteuid() == 0 and can_write(Path("/etc/group")):
        for group in (API_GROUP, VIEWERS):
            with suppress_codes("user-failed"):
                make_group(group)


def node_service() -> Service:
    """smeg-node as a service of systemd or, without systemd, as a background process."""
    state, runtime = default_folders(os.geteuid() == 0, os.environ)
    if os.geteuid() == 0:
        # In some containers only /run is writable.
        logs = (Path("/var/log/smeg-node.log"), Path("/run/smeg-node.log"))
        log = next(filter(can_write, logs), logs[0])
    else:
        log = state / "smeg-node.log"

    if has_own_daemon():
        ensure_private_folder(state)
        return Background(default_socket(), log)
    return service_manager(control_socket(runtime), log, _report_wait)


def _report_wait(text: str) -> None:
    report("waiting", text)


def _await_daemon(ask: Ask, manager: Service) -> None:
    began = time.monotonic()
    waited = 0.0
    idle = 0.0
    has_reported = False
    for _ in poll_for(_START_TIMEOUT_SECONDS):
        with suppress_codes(*DAEMON_ABSENT, "timeout"):
            status = ask(STATUS({}))
            # Port 0 means not bound yet: the daemon may still find that its gossip port is in use, and exit.
            is_binding = status["gossip"]["port"] == 0
            if not is_binding:
                return
        if problem := manager.startup_failure():
            raise LocalError(problem.code, problem.message, problem.hint)

        before = waited
        waited = time.monotonic() - began
        if not manager.is_busy:
            idle += waited - before
        elif waited >= REPORT_AFTER and not has_reported:
            _report_wait("smeg-node is still starting")
            has_reported = True
        if idle >= _IDLE_TIMEOUT_SECONDS:
            break

    message = f"smeg-node did not answer within {waited:.0f} s"
    raise LocalError("start-failed", message, f"see `{manager.log_hint}`")


def clean_up_host() -> CommandResult:
    """Remove the interfaces that a killed daemon has left. The holder of their nftables tables then ends, too."""
    return run([str(executable_path()), "--clean-up"], timeout=_CLEAN_UP_SECONDS)
