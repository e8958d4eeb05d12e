"""Starts the local daemon and creates a mesh, like `smeg-cli up --no-invite`, if `smeg-cli add` runs on a new machine.

Unlike `up`, it gives no firewall advice: the new members join through ssh, and need not connect to this machine.
"""

import os

from smeg.cli.parameters import eviction_problem
from smeg.cli.parameters import name as validate_name
from smeg.cli.program import report
from smeg.cli.settings import CliSettings, DaemonClient
from smeg.cli.setup.daemon_options import start_daemon
from smeg.cli.setup.join_or_create import check_not_evicted, find_or_create_mesh
from smeg.commands.meshes import LIST_MESHES
from smeg.errors import LocalError
from smeg.util.dns_labels import label_or_text


def needs_up(settings: CliSettings, local: DaemonClient, name: str | None) -> bool:
    """Whether `bring_up` is needed: smeg-node is not running, or has no mesh and was not evicted. If so, raises early
    if root privileges are missing or `name` is invalid. `local` asks the daemon of `settings`, with its own timeout."""
    try:
        meshes = local.ask(LIST_MESHES({}))["meshes"]
    except LocalError as error:
        if error.problem.code != "daemon-not-running" or settings.socket is not None:
            raise
        if os.geteuid() != 0:
            hint = "run this command with sudo to start smeg-node"
            raise LocalError(error.problem.code, error.problem.message, hint) from None
    else:
        if meshes or eviction_problem(settings):
            return False
    if name is not None:
        validate_name(name)
    return True


def bring_up(settings: CliSettings, name: str | None) -> bool:
    """Start smeg-node, and create a mesh unless it turns out to have one. True if it has created one. Raises
    `LocalError`."""
    service = start_daemon(settings, {})
    if service["started"]:
        report("step", "started smeg-node on this machine")
    if not service["at_boot"]:
        report("note", "smeg-node will not start at boot on this machine: run `smeg-cli up` after every boot")
    if settings.ask(LIST_MESHES({}))["meshes"]:
        # A mistyped name must not create a second mesh.
        name = None
    else:
        check_not_evicted(settings)
    membership = find_or_create_mesh(settings, name=None if name is None else label_or_text(name), deadline=None)
    has_created = membership.get("did") == "made"
    if has_created:
        report("step", f"this machine had no mesh, so it has created the mesh {membership['mesh']['name']}")
    return has_created
