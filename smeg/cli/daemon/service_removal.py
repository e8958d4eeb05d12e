"""Implements `smeg-cli service remove`, in a module of its own because it loads pyroute2, which is slow to import."""

import click

from smeg.cli.daemon.process import clean_up_host, node_service, require_root
from smeg.cli.network.kill_switch import change_kill_switch
from smeg.cli.program import report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.configuring import config_or_defaults
from smeg.edges.system.interfaces import mesh_interfaces
from smeg.edges.system.service import api_service, sso_service


@click.command()
@with_settings
def remove(settings: CliSettings) -> None:
    """Stop smeg-node and smeg-api, and do not start them at boot.

    This also stops smeg-sso. The kill switch is removed. The configuration, keys and meshes are kept.
    """
    require_root("stop this machine's smeg-node")
    for service in filter(None, (api_service(), sso_service())):
        service.remove()
    removed = node_service().remove()
    if mesh_interfaces() and (error := clean_up_host().error):
        report("warning", f"mesh interfaces are left, and can still carry traffic: {error}")
    change_kill_switch("remove", config_or_defaults().state_dir)
    message = (
        "stopped smeg-node and its other services; none starts at boot" if removed else "the service was not installed"
    )
    show_done(settings, {"removed": removed, "changed": removed}, message)
