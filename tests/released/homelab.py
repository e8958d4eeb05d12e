"""Makes a small mesh with alerts, services with failover, exit exceptions and guests. Records have it since release 10.

`hub` is the admin and an exit node. It and `web` serve `wiki`, but nobody serves `git`. `laptop` uses the exit node
with exceptions, and has a webhook that knows of the outages of `git` and `visitor`. That is the machine of the guest
`priya`, for whom the admin has also added a `phone` at `web`.
"""

import json
import sys
import time
from collections.abc import Mapping
from typing import Any

from scenarios.hosts import World
from tests.daemons.webhooks import Webhook, url
from tests.released import office
from tests.released.network import KEYS, PASSPHRASE, Node, answers, look_up, settle, side_by_side, until

NAMES = ("hub", "web", "laptop", "visitor")
ONLINE = NAMES[:3]
SERVICE_PORT = 8000
EXCEPTIONS = ("203.0.113.0/24", "2001:db8:80::/48", "user:nobody")
TOUR = (
    ("status",), ("notify", "list"), ("shares",), ("name", "list"), ("why", "wiki"), ("why", "203.0.113.7"),
    ("members", "home"), ("owners",), ("device", "list"), ("rules", "show"), ("rules", "status"), ("history",),
)  # fmt: skip
"""Commands that change nothing if they run on `laptop`."""
KNOWN = (
    ("members", {"mesh": "home"}), ("list-names", {"mesh": "home"}), ("list-devices", {"mesh": "home"}),
    ("rules", {"mesh": "home"}), ("shares", {}), ("exits", {}),
)  # fmt: skip
"""The requests with which a daemon is asked for what `play` has made."""
DNS = (("wiki.home.smeg", "A"), ("git.home.smeg", "A"), ("phone.home.smeg", "AAAA"))
_GUEST = ("--owner", "priya", "--lasts", "3650d", "--reach", "web:ssh")


def make(world: World) -> dict[str, Node]:
    roles = {"hub": "peer", "web": "peer", "laptop": "client", "visitor": "client"}
    nodes = {name: Node(world.host(name), world.wireguard(), role=roles[name], **KEYS["one"]) for name in NAMES}
    nodes["hub"].host.run(["ip", "address", "add", "192.168.77.1/24", "dev", "eth0"])
    nodes["hub"].host.run(["ip", "route", "add", "default", "via", "192.168.77.254"])
    return nodes


def play(nodes: Mapping[str, Node]) -> dict[str, Any]:
    """Start the daemons and form the mesh. Returns the answers, the backups, and an unused token for a guest."""
    hub, web, laptop, visitor = (nodes[name] for name in NAMES)
    side_by_side(*(node.start for node in nodes.values()))
    hub.call("new-mesh", name="home")
    side_by_side(lambda: web.join("home", hub, "--tag", "server"), lambda: laptop.join("home", hub))
    settle(hub, "home", len(ONLINE))
    _add_guest(hub, visitor)
    _add_services(hub, web)
    hub.do(("exit", "offer"))
    until("laptop knows the exit node", lambda: laptop.call("exits")["exits"])
    laptop.do(("exit", "use", "hub", *(f"--except={each}" for each in EXCEPTIONS)))
    _report_outages(laptop, visitor)
    guest_token = hub.ask("invite", "--expires", "3650d", "--member", *_GUEST)["token"]
    return {
        "guest_token": guest_token,
        "answers": answers([laptop], TOUR),
        "settings": {name: settings(nodes[name]) for name in ONLINE},
        "webhooks": laptop.ask("notify", "list")["webhooks"],
        "names": {f"{name} {type_}": look_up(hub, name, type_) for name, type_ in DNS},
        "backups": {name: _backup(nodes[name]) for name in ONLINE},
        "wall": int(time.time()),
    }


def _add_guest(hub: Node, visitor: Node) -> None:
    visitor.join("home", hub, "--member", *_GUEST)
    settle(hub, "home", len(NAMES))
    hub.do(
        ("grant", "visitor", "--prefix", "192.168.78.0/24"),
        ("device", "add", "phone", "--peer", "web", "--output", "phone.conf", *_GUEST),
        ("device", "disable", "phone"),
        ("device", "enable", "phone"),
    )
    until("visitor has a renewed certificate", lambda: visitor.members("home")["visitor"]["rights"]["prefixes"])


def _add_services(hub: Node, web: Node) -> None:
    for node in (hub, web):
        node.host.start([sys.executable, "-IS", "-m", "http.server", "--bind", "0.0.0.0", str(SERVICE_PORT)])
    hub.do(
        ("name", "add", "wiki", "--served-by=hub", "--served-by=web", f"--port={SERVICE_PORT}", "--check=/"),
        ("name", "add", "git", "--served-by=web", "--port=9418", "--port=7000/udp"),
    )

    def healthy_providers() -> list[dict[str, Any]]:
        services = hub.call("shares")["service_addresses"]
        return [row for service in services for row in service["providers"] if row["state"] == "healthy"]

    until("both serve wiki", lambda: len(healthy_providers()) == 2)


def _report_outages(laptop: Node, visitor: Node) -> None:
    Webhook(laptop.host)
    options = ("--watch=visitor", "--watch=tag:server", "--ignore=hub", "--after=10s", "--as=json")
    laptop.do(("notify", "add", url("127.0.0.1", "topic"), *options))
    visitor.stop()
    (file,) = laptop.host.folder.glob("state/meshes/*/notify.json")

    def has_saved_both() -> bool:
        saved = json.loads(file.read_bytes())
        return bool(saved.get("reported") and saved.get("reported_services"))

    until("both outages are reported", has_saved_both)


def _backup(node: Node) -> str:
    (node.host.folder / "passphrase").write_text(PASSPHRASE)
    node.do(("backup", "node.backup", "--config", "node.yaml", "--passphrase-file", "passphrase"))
    return (node.host.folder / "node.backup").read_bytes().hex()


def settings(node: Node) -> dict[str, Any]:
    """The answers to `KNOWN`."""
    return {command: node.call(command, **arguments) for command, arguments in KNOWN}


def lasting(answers: Mapping[str, Any]) -> dict[str, Any]:
    """The parts of the result of `settings` that do not change with time."""
    exits, rules = answers["exits"], answers["rules"]
    return {
        "members": office.pick(answers["members"]["members"], "node", "ipv4", "tags", "owner", "ends", "rights"),
        "names": office.pick(answers["list-names"]["names"], "target", "site", "served_by"),
        "devices": office.pick(answers["list-devices"]["devices"], "wireguard", "tags", "owner", "ends", "disabled"),
        "rules": [rules[field] for field in ("version", "text", "signed", "by")],
        "services": office.pick(answers["shares"]["service_addresses"], "address", "ports", "check"),
        "exits": [exits[field] for field in ("uses", "uses_exits", "exceptions", "offers")],
    }
