"""The answers of a daemon to `share`."""

from typing import Any

from smeg.errors import Problem
from tests.helpers.canned_daemon import CannedDaemon

OFFICE = "192.168.1.0/24"


def answer(daemon: CannedDaemon, may: bool, *shares: dict[str, Any]) -> None:
    daemon.answers["status"] = {"node": "a" * 52, "name": "paris"}
    daemon.answers["shares"] = {
        "shares": list(shares),
        "meshes": [{"name": "home", "id": "home-id", "exported": True, "may_share": may, "may_ask_for_ipv4": may}],
    }
    daemon.answers["share"] = {}
    daemon.answers["set-ipv4"] = Problem("not-an-admin", "this node is not an admin")
    daemon.answers["list-meshes"] = {"meshes": [{"name": "home", "id": "home-id"}]}


def row(node: str, site: str) -> dict[str, Any]:
    where = {"node": node * 52, "name": "x", "mesh": "home", "site": site, "first_site": site}
    return {"network": OFFICE, **where, "range": "10.9.130.0/24", "translated": True}


def asked(daemon: CannedDaemon, name: str) -> list[dict[str, Any]]:
    return [dict(command.arguments) for command in daemon.asked if command.name == name]
