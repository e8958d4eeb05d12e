"""`smeg-cli service`: runs smeg-node now and at every boot, and smeg-api if wanted.

This works without a package of the distribution.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any

import click

from smeg.cli.configuring import configured, default_config
from smeg.cli.daemon_process import NOT_AT_BOOT, daemon_answers, ensure_running, node_service, restart_daemon
from smeg.cli.exit_without_daemon import lift_exit_guard
from smeg.cli.program import report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.edges.serving.control_group import VIEWERS
from smeg.edges.system.service import add_to_group, api_service, make_api_user
from smeg.errors import LocalError

_INSTALL_COMMAND = f"{sys.executable} -m pip install fastapi uvicorn"


@click.group()
@shared_options
def service() -> None:
    """Start, restart or stop smeg-node as a system service."""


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
    """Restart smeg-node, for example after an upgrade. No packet is lost."""
    _require_root("restart this machine's smeg-node")
    restart_daemon(settings)
    if (api := api_service()) and api.runs:
        api.restart()
    show_done(settings, {"restarted": True}, "smeg-node was restarted")


@service.command()
@with_settings
def remove(settings: CliSettings) -> None:
    """Stop smeg-node and smeg-api, and do not start them at boot.

    The configuration, keys and meshes are kept.
    """
    _require_root("stop this machine's smeg-node")
    if api := api_service():
        api.remove()
    removed = node_service().remove()
    try:
        folder = configured(None).state_dir
    except LocalError:
        # A mistake in the configuration must not keep anybody from removing the service.
        folder = default_config().state_dir
    lift_exit_guard(folder)
    show_done(settings, {"removed": removed}, "stopped smeg-node" if removed else "the service was not installed")


@service.command()
@click.argument("user")
@with_settings
def allow(settings: CliSettings, user: str) -> None:
    """Give USER read-only access to the meshes without sudo.

    The user is added to the group smegmesh. Its members can run `status`, `members` and other commands that only show
    something. They cannot change anything.
    """
    _require_root("add a user to a group")
    if add_to_group(user, VIEWERS) and daemon_answers(settings):
        # The daemon looks up the group only when it starts.
        restart_daemon(settings)
    done = f"{user} can run `smeg-cli status` and `smeg-cli members` after the next login"
    show_done(settings, {"user": user}, done)


def _serve_api(settings: CliSettings) -> dict[str, str]:
    """Run smeg-api as its own user, now and at every boot. Raises `LocalError`."""
    _require_root("install a service")
    if find_spec("fastapi") is None or find_spec("uvicorn") is None:
        raise LocalError(
            "package-missing", "smeg-api needs packages that are not installed", f"run `{_INSTALL_COMMAND}`"
        )
    manager = api_service()
    if manager is None:
        raise LocalError("needs-systemd", "this machine does not use systemd", "run `smeg-api` itself instead")
    if make_api_user():
        # The daemon looks up the group of smeg-api only when it starts.
        restart_daemon(settings)
    manager.start()
    return {"page": "http://localhost:51880/", "token_file": "/var/lib/smeg-api/token"}


def _require_root(action: str) -> None:
    if os.geteuid() != 0:
        raise LocalError("needs-root", f"only root can {action}", "run this as root")


def _show_installed(result: Mapping[str, Any]) -> None:
    report("done", "smeg-node is running" + (" and will start at boot" if result["at_boot"] else ""))
    if not result["at_boot"]:
        report("hint", NOT_AT_BOOT)
    if api := result.get("api"):
        report("done", f"smeg-api is running at {api['page']}, and its token is in {api['token_file']}")
