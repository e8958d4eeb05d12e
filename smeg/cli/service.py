"""`smeg-cli service`: runs smeg-node now and at every boot, and smeg-api if wanted.

This works without a package of the distribution.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from smeg.cli.configuring import check_startable, configured, default_config
from smeg.cli.polling import poll_for
from smeg.cli.program import Ask, report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.edges.serving.control_group import VIEWERS
from smeg.edges.system.writable import can_write
from smeg.errors import LocalError
from smeg.folders import control_socket, usual_folders

if TYPE_CHECKING:
    from smeg.edges.system.service import Service, Systemd

DAEMON_ABSENT = frozenset({"daemon-not-running", "daemon-stopped", "daemon-stopping", "not-ready", "timeout"})
"""Codes of errors that may mean that the daemon is still starting."""
_INSTALL_API = f"{sys.executable} -m pip install fastapi uvicorn"
_START_TIMEOUT = 30.0


@click.group()
@shared_options
def service() -> None:
    """Run smeg-node now and at every boot, or stop that."""


@service.command()
@click.option("--api", is_flag=True, help="Start smeg-api, too: the web page and the REST API.")
@with_settings
def install(settings: CliSettings, api: bool) -> None:
    """Start smeg-node now and at every boot.

    This needs systemd. Without it, smeg-node runs in the background until the machine shuts down.
    """
    result = ensure_running(settings)
    if api:
        result["api"] = _serve_api(settings)
    settings.show(result, _show_installed)


@service.command()
@with_settings
def restart(settings: CliSettings) -> None:
    """Start smeg-node again, for example after an upgrade. No packet is lost."""
    _require_root("restart this machine's smeg-node")
    restart_daemon(settings)
    if (api := _api()) and api.runs:
        api.restart()
    show_done(settings, {"restarted": True}, "smeg-node was restarted")


@service.command()
@with_settings
def remove(settings: CliSettings) -> None:
    """Stop smeg-node and smeg-api, and do not start them at boot.

    The configuration, keys and meshes are kept.
    """
    _require_root("stop this machine's smeg-node")
    if api := _api():
        api.remove()
    done = _service().remove()
    try:
        folder = configured(None).state_dir
    except LocalError:
        # A mistake in the configuration must not keep anybody from removing the service.
        folder = default_config().state_dir
    lift_exit_guard(folder)
    show_done(settings, {"removed": done}, "stopped smeg-node" if done else "the service was not installed")


def lift_exit_guard(folder: Path) -> None:
    """Let internet traffic leave this host directly until smeg-node runs again. `folder` is the state folder. Raises
    `LocalError`."""
    # Slow to import.
    from smeg.edges.wireguard.exit_guard import ExitGuard

    ExitGuard(folder).lift(alone=True)


@service.command()
@click.argument("user")
@with_settings
def allow(settings: CliSettings, user: str) -> None:
    """Give USER read-only access to the meshes without sudo.

    The user is added to the group smegmesh. Its members can run `status`, `members` and other commands that only show
    something. They cannot change anything.
    """
    _require_root("add a user to a group")
    # Slow to import.
    from smeg.edges.system.service import add_to_group

    if add_to_group(user, VIEWERS) and daemon_answers(settings):
        # The daemon looks up the group only when it starts.
        restart_daemon(settings)
    done = f"{user} can run `smeg-cli status` and `smeg-cli members` after the next login"
    show_done(settings, {"user": user}, done)


def _serve_api(settings: CliSettings) -> dict[str, str]:
    """Run smeg-api as its own user, now and at every boot. Raises `LocalError`."""
    from smeg.edges.system.service import make_api_user

    _require_root("install a service")
    if find_spec("fastapi") is None or find_spec("uvicorn") is None:
        raise LocalError("package-missing", "smeg-api needs packages that are not installed", f"run `{_INSTALL_API}`")
    manager = _api()
    if manager is None:
        raise LocalError("needs-systemd", "this machine does not use systemd", "run `smeg-api` itself instead")
    if make_api_user():
        # The daemon looks up the group of smeg-api only when it starts.
        restart_daemon(settings)
    manager.start()
    return {"page": "http://localhost:51880/", "token_file": "/var/lib/smeg-api/token"}


def daemon_answers(settings: CliSettings) -> bool:
    """Whether a daemon answers. Raises `LocalError`, also if --socket was given and no daemon answers there."""
    try:
        settings.ask("status", {})
    except LocalError as error:
        if error.problem.code not in DAEMON_ABSENT or settings.socket is not None:
            raise
        return False
    return True


def check_may_start() -> None:
    """Raises `LocalError` if this user may not start smeg-node."""
    if os.geteuid():
        hint = "run this as root, such as `sudo smeg-cli up`"
        raise LocalError("needs-root", "smeg-node is not running, and only root can start it", hint)


def ensure_running(settings: CliSettings) -> dict[str, Any]:
    """Start the daemon if it does not run, wait until it answers, and have it start at every boot. Raises `LocalError`.

    In the result, `started` says whether it was started now, and `at_boot` whether it will start at boot.
    """
    started, manager = not daemon_answers(settings), _service()
    if started:
        check_may_start()
        manager.start()
        _await_daemon(settings.ask, manager)
    elif not os.geteuid():
        manager.keep()
    return {"started": started, "at_boot": manager.at_boot}


def restart_daemon(settings: CliSettings) -> None:
    """Restart the daemon, and wait until it answers. Raises `LocalError`. If its configuration would prevent the start,
    the old daemon keeps running."""
    try:
        check_startable()
    except LocalError as error:
        hint = f"{error.problem.hint}; until then smeg-node is not restarted"
        raise LocalError(error.problem.code, error.problem.message, hint) from None
    manager = _service()
    manager.restart()
    _await_daemon(settings.ask, manager)


def _require_root(action: str) -> None:
    if os.geteuid():
        raise LocalError("needs-root", f"only root can {action}", "run this as root")


def _service() -> Service:
    # Slow to import.
    from smeg.edges.system.service import service as service_manager

    state, runtime = usual_folders(os.geteuid() == 0, os.environ)
    # In some containers only /run is writable.
    logs = (Path("/var/log/smeg-node.log"), Path("/run/smeg-node.log"))
    log = next(filter(can_write, logs), logs[0]) if os.geteuid() == 0 else state / "smeg-node.log"
    return service_manager(control_socket(runtime), log)


def _api() -> Systemd | None:
    from smeg.edges.system.service import api_service

    return api_service()


def _await_daemon(ask: Ask, manager: Service) -> None:
    for _ in poll_for(_START_TIMEOUT):
        try:
            ask("status", {})
            return
        except LocalError as error:
            if error.problem.code not in DAEMON_ABSENT:
                raise
        if problem := manager.ended():
            raise LocalError(problem.code, problem.message, problem.hint)
    raise LocalError("start-failed", f"smeg-node did not answer within {_START_TIMEOUT:g} s", f"see `{manager.log}`")


def _show_installed(result: Mapping[str, Any]) -> None:
    report("done", "smeg-node is running" + (" and will start at boot" if result["at_boot"] else ""))
    if not result["at_boot"]:
        report("hint", "smeg-node will not start at boot on this machine: run this command again after every boot")
    if api := result.get("api"):
        report("done", f"smeg-api is running at {api['page']}, and its token is in {api['token_file']}")
