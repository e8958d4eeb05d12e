"""The routes and rules that carry IPv4 to an exit, and back from it.

Programs choose their source address by the host's own routes. Then `exit_filter` marks their packets, and the rule for
this mark leads them into the mesh.
"""

from __future__ import annotations

from smeg.edges.wireguard.host_ipv4 import apply
from smeg.edges.wireguard.policy_routing import EXIT_RULE, PROTOCOL, UNMARKED_TABLE
from smeg.edges.wireguard.routes import METRIC
from smeg.model.device import EXIT_MARK
from smeg.model.host_plan import Attachment

BLOCKED = "unreachable default metric 4200000000"
"""The route while there is no exit. Any other default route comes before it."""
_LAST_RULE = 32770
"""The priority of the rule for hosts without a default route of their own. It comes after that for the main table."""
_OURS = f"table {UNMARKED_TABLE} proto {PROTOCOL}"
_RULES = (
    f"rule {{}} priority {EXIT_RULE} fwmark {EXIT_MARK} lookup {UNMARKED_TABLE} protocol {PROTOCOL}",
    f"rule {{}} priority {_LAST_RULE} lookup {UNMARKED_TABLE} protocol {PROTOCOL}",
)


def route_to_exit(attachment: Attachment | None, or_direct: bool) -> None:
    """Send marked packets into the mesh. `or_direct`: while there is no exit, they take the host's own routes."""
    blocked = f"route {'del' if or_direct else 'replace'} {BLOCKED} {_OURS}"
    wanted = [*(rule.format("add") for rule in _RULES), blocked]
    if attachment is not None:
        # Without an exit, the route of an earlier one may lead into another mesh.
        change = f"replace default dev {attachment.interface}" if attachment.has_exit else "del default"
        wanted.append(f"route {change} metric {METRIC} {_OURS}")
    apply(wanted)


def remove_exit_routes() -> None:
    """Undo `route_to_exit`."""
    apply([*(rule.format("del") for rule in _RULES), f"route flush {_OURS}"])
