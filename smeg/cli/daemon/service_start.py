"""Implements `smeg-cli service install`, `restart` and `allow`, the subcommands that start or restart smeg-node."""

import sys
from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any

import click

from smeg.cli.daemon.process import (
    NO_AUTOSTART_HINT,
    admit_group,
    daemon_answers,
    ensure_running,
    require_root,
    restart_daemon,
)
from smeg.cli.program import report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.web import API_PORT
from smeg.edges.control_socket.control_group import API_GROUP, OPERATORS, VIEWERS
from smeg.edges.system.accounts import add_to_group, is_listed, remove_from_group
from smeg.edges.system.down_marker import is_down
from smeg.edges.system.service import API_TOKEN_FILE, api_service, make_api_user, sso_service
from smeg.edges.system.userspace_mode import has_own_daemon
from smeg.errors import LocalError


@click.command()
@click.option("--api", is_flag=True, help="Start smeg-api, too: the web UI and the REST API.")
@with_settings
def install(settings: CliSettings, api: bool) -> None:
    """Start smeg-node now and at every boot.

    The start at boot needs systemd. Without systemd, smeg-node runs in the background until the machine shuts down.
    """
    result = ensure_running(settings)
    if api:
        manager = api_service()
        was_running = manager is not None and manager.is_running
        result["changed"] |= not was_running
        settings.show({**result, "api": serve_api(settings)}, _show_installed)
    else:
        settings.show(result, _show_installed)


@click.command()
@with_settings
def restart(settings: CliSettings) -> None:
    """Restart smeg-node, for example after an upgrade. The tunnels stay up."""
    if has_own_daemon():
        restart_daemon(settings)
        show_done(settings, {"restarted": True, "changed": True}, "smeg-node was restarted")
        return
    require_root("restart this machine's smeg-node")
    should_restart = not is_down()  # After `smeg-cli down`, only `up` may start the daemon.
    if should_restart:
        restart_daemon(settings)
    for service in filter(None, (api_service(), sso_service())):
        if service.is_running:
            service.restart()
    message = "smeg-node was restarted" if should_restart else "this machine stays down until `smeg-cli up`"
    show_done(settings, {"restarted": should_restart, "changed": should_restart}, message)


@click.command()
@click.argument("user")
@click.option("--operator/--no-operator", default=None,
              help="Also let USER run `exit use [NODE]` and `exit off [--for]`, or revoke that.")  # fmt: skip
@with_settings
def allow(settings: CliSettings, user: str, operator: bool | None) -> None:
    """Give USER read-only access to the meshes without sudo.

    The user is added to the group smegmesh. Its users can run `status`, `members` and the other read-only commands.
    """
    require_root("add a user to a group")
    changed = not is_listed(user, VIEWERS)
    add_to_group(user, VIEWERS)
    was_operator = is_listed(user, OPERATORS)
    is_operator = was_operator if operator is None else operator
    if is_operator != was_operator:
        (add_to_group if is_operator else remove_from_group)(user, OPERATORS)
        changed = True
    if not is_down() and daemon_answers(settings):
        admit_group(settings, VIEWERS)
    # A command in backticks would get the `sudo` with which this one was run.
    message = f"after the next login, {user} can run smeg-cli status and smeg-cli members without sudo"
    if is_operator:
        message += ", and switch the exit node"
    elif was_operator:
        message = f"{user} can no longer switch the exit node, and keeps read-only access"
    show_done(settings, {"user": user, "operator": is_operator, "changed": changed}, message)


def serve_api(settings: CliSettings) -> dict[str, str]:
    """Start smeg-api as a systemd service under its own user, and enable it at boot. Raises `LocalError`."""
    require_root("install a service")
    if find_spec("fastapi") is None or find_spec("uvicorn") is None:
        hint = f"run `{sys.executable} -m pip install fastapi uvicorn`"
        raise LocalError("package-missing", "smeg-api needs packages that are not installed", hint)
    manager = api_service()
    if manager is None:
        raise LocalError("needs-systemd", "this machine does not use systemd", "run `smeg-api` directly instead")
    make_api_user()
    admit_group(settings, API_GROUP)
    manager.start()
    return {"page": f"http://localhost:{API_PORT}/", "token_file": str(API_TOKEN_FILE)}


def _show_installed(result: Mapping[str, Any]) -> None:
    report("done", "smeg-node is running" + (" and will start at boot" if result["at_boot"] else ""))
    if not result["at_boot"]:
        report("hint", NO_AUTOSTART_HINT)
    if api := result.get("api"):
        report("done", f"smeg-api is running at {api['page']}, and its token is in {api['token_file']}")
