"""Starts or reconfigures smeg-node with the options of `smeg-cli up`."""

from collections.abc import Mapping

import click

from smeg.cli.daemon.config_update import update_config
from smeg.cli.daemon.process import Running, check_may_start, daemon_answers, ensure_running, restart_daemon
from smeg.cli.settings import CliSettings
from smeg.client.configuring import config_or_defaults, load_config
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.node import RELOAD
from smeg.commands.values import MeshName
from smeg.config.proxy_url import proxy_url
from smeg.config.userspace import check_userspace
from smeg.edges.system.argument_types import parse_argument
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.system.sysctls import ipv6_state
from smeg.edges.underlay.proxy_password import save_password
from smeg.errors import LocalError
from smeg.problems.interfaces import no_ipv6_problem
from smeg.util.replacing import replace


def start_daemon(settings: CliSettings, config_values: Mapping[str, object], proxy: str | None = None) -> Running:
    """Ensure that smeg-node runs, with these values in its configuration. `proxy` is the text of that option."""
    url = parse_argument(proxy_url, proxy or "")
    is_running = daemon_answers(settings)
    if not is_running:
        check_may_start()
    if url is not None:
        check_userspace(replace(config_or_defaults(), proxy=url))

    has_new_password = False
    if proxy is not None:
        config_values = {**config_values, "proxy": str(url or "none")}
        keeps_saved_password = url is not None and bool(url.user) and not url.password
        if not keeps_saved_password:
            password = url.password if url else ""
            has_new_password = save_password(load_config(None).state_dir, password)

    if not is_running:
        if "backend" not in config_values:
            _check_ipv6(is_running=False)
        update_config(config_values)
        return ensure_running(settings)

    if settings.socket is None and "backend" not in config_values:
        _check_ipv6(is_running=True)
    is_updated = bool(config_values) and reconfigure(settings, config_values)
    if has_new_password:
        restart_daemon(settings)
    service = ensure_running(settings)
    return {**service, "changed": service["changed"] or is_updated or has_new_password}


def set_ipv4_address(settings: CliSettings, mesh: MeshName, is_mesh_explicit: bool, address: str) -> bool:
    """Set `ipv4Address` for this mesh only. Returns whether the configuration changed."""
    names = [row["name"] for row in settings.ask(LIST_MESHES({}))["meshes"]]
    if len(names) > 1 and not is_mesh_explicit:
        raise click.UsageError("this machine is in several meshes, so --ipv4-address needs --mesh NAME")
    name = mesh["name"] if names.count(mesh["name"]) == 1 else mesh["id"]
    return reconfigure(settings, {"ipv4Address": address}, {"id": mesh["id"], "name": name})


def reconfigure(settings: CliSettings, config_values: Mapping[str, object], mesh: MeshName | None = None) -> bool:
    """Write the values, and reload or restart the running daemon. Returns whether the configuration changed."""
    if not update_config(config_values, mesh):
        return False
    reloaded = settings.ask(RELOAD({}))
    if reloaded["restart"]:
        restart_daemon(settings)
    elif not reloaded["changed"]:
        hint = "change the setting in that file, then run `smeg-cli reload`"
        raise LocalError("other-configuration", "smeg-node is running with another configuration file", hint)
    return True


def _check_ipv6(is_running: bool) -> None:
    """Raise `LocalError` if IPv6 is disabled. It may be enabled only on a mesh's interface, which exists only while the
    daemon runs. So a node that has a mesh is not refused before its daemon has started."""
    state = ipv6_state()
    if state == "on" or any(ipv6_state(interface) == "on" for interface in mesh_interfaces()):
        return

    config = load_config(None)
    may_be_enabled_later = not is_running and state != "absent" and any(config.state_dir.glob("meshes/*"))
    if config.has_interfaces and not may_be_enabled_later:
        problem = no_ipv6_problem(is_absent=state == "absent")
        raise LocalError(problem.code, problem.message, problem.hint)
