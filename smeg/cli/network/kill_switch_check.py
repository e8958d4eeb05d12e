"""Detects the kill switch while smeg-node is not running. `status` runs this, so it loads little."""

from smeg.cli.program import report
from smeg.edges.netlink.nftables_objects import has_kill_switch
from smeg.edges.netlink.route_listing import own_routes
from smeg.edges.system.down_marker import is_down


def is_kill_switch_on() -> bool:
    """Whether the kernel has the kill switch's table or its route, as far as this user may see. Raises `LocalError`."""
    return has_kill_switch() or any(route.kind == "unreachable" for route in own_routes(6))


def warn_of_kill_switch() -> None:
    if is_kill_switch_on():
        note = "this host uses an exit node, so without smeg-node internet traffic may be blocked (kill switch)"
        report("note", note)
        command = "`smeg-cli down --direct`" if is_down() else "`smeg-cli exit off`"
        report("hint", f"to lift the kill switch, run {command}")
