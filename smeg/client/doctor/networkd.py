"""Finds out whether systemd-networkd would remove smegmesh's policy routing rules.

By default it removes all foreign rules whenever it configures an interface: networkd.conf(5). The service installs a
drop-in against that, which networkd reads only when it starts.
"""

from typing import Literal

import orjson

from smeg.edges.system.commands import run
from smeg.model.host_setup.kernel_routing import PROTOCOL

_KEY = "ManageForeignRoutingPolicyRules"
_FALSE_SPELLINGS = {"no", "false", "off", "0", "n", "f"}
"""The spellings of false in systemd.syntax(7)."""


def networkd_removes_rules() -> Literal["no", "until-restart", "yes"]:
    has_rules = any(f"proto {PROTOCOL}" in run(["ip", family, "-N", "rule"]).output for family in ("-4", "-6"))
    if not has_rules or not run(["systemctl", "is-active", "systemd-networkd.service"]).worked:
        return "no"
    if not networkd_keeps_rules(run(["systemd-analyze", "cat-config", "systemd/networkd.conf"]).output):
        return "yes"
    return "until-restart" if tracks_own_rules(run(["networkctl", "--json=short", "list"]).output) else "no"


def networkd_keeps_rules(configuration: str) -> bool:
    """`configuration` is the content of all configuration files, one after the other. The last setting counts."""
    assignments = (line.partition("=") for line in configuration.splitlines())
    values = [value.strip().lower() for key, _, value in assignments if key.strip() == _KEY]
    return bool(values) and values[-1] in _FALSE_SPELLINGS


def tracks_own_rules(description: str) -> bool:
    """Whether networkd lists smegmesh's rules in its JSON `description`. It lists only the rules that it manages."""
    try:
        rules = orjson.loads(description).get("RoutingPolicyRules", ())
    except orjson.JSONDecodeError:
        return False  # An old networkctl has no JSON, and without D-Bus there is no answer.
    return any(rule.get("Protocol") == PROTOCOL for rule in rules)
