"""Refuses the `exit` commands of an operator that have options, or would reroute the traffic of other machines.

The limits that follow from the configuration are in `actors/node/exit_overrides.py`.
"""

from collections.abc import Collection, Mapping

from actors.control.reports.routes.exits import exit_nodes
from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.exits import ExitOptions
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.devices.device_list import spare_peer_of
from smeg.model.routes.route_policy import RoutePolicy

_USE_ROOT = "run this as root, for example with sudo"


def check_operator(
    views: Collection[MeshView], own: NodeKey, policy: RoutePolicy, arguments: Mapping[str, object]
) -> None:
    """`arguments` are those of `exit use` or `exit off`, and validated. Raises `LocalError`."""
    if any(arguments.get(option) for option in ExitOptions.__annotations__):
        message = "an operator cannot use --or-direct, --local-names or --except"
        raise LocalError("no-permission", message, f"leave the option out; or {_USE_ROOT}")
    if reason := _why_others_depend(views, own, policy):
        message = f"an operator cannot switch the exit node, because others' traffic may use it: {reason}"
        raise LocalError("no-permission", message, _USE_ROOT)

    # The text would be saved, and shown to root.
    node = arguments.get("node")
    if node and node not in {node_id(key) for view in views for key in exit_nodes(view)}:
        raise LocalError("no-exit", "no exit node has this id", "see `smeg-cli exit list`")


def _why_others_depend(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> str:
    """Empty if this host carries no traffic of other machines."""
    if policy.is_exit:
        return "this host is an exit node"
    if policy.forwards_for_others:
        return "this host is a subnet router or a bridge"
    for view in views:
        for peer, device in view.facts.devices.values():
            # Even without `--exit`, the DNS queries of a device follow its peer's exit node.
            if own in (peer, device.primary_peer, spare_peer_of(device, view.table)):
                return f"this host is a peer of the device {device.display_name}"
    return ""
