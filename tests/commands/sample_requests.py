"""Valid requests for the commands of the daemon."""

from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from typing import Any

from smeg.commands.catalogue import COMMANDS
from tests.helpers.loopback import Daemon
from tests.helpers.nodes import wait_for

KEY = b64encode(b"k" * 32).decode()
_NEED_ARGUMENTS = (
    "why",
    "evicted",
    "rules-check",
    "setup-plan",
    "setup-access",
    "rules-preview",
    "identify",
    "check-name",
    "guest-routes",
    "guest-destinations",
    "prepare-move",
    "connection-source",
    "judge-connections",
)


class _AcceptingHandler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(b"HTTP/1.0 204 No Content\r\n\r\n")


@contextmanager
def _webhook() -> Iterator[str]:
    """The URL of a server on loopback that accepts every post."""
    with HTTPServer(("127.0.0.1", 0), _AcceptingHandler) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/topic"
        finally:
            server.shutdown()


def requests(admin: Daemon, two: Daemon) -> Iterator[tuple[str, dict[str, Any]]]:
    """Requests in the mesh `home` with the members `one` and `two`. Each finds something to change."""
    watch = {"mesh": "home", "name": "watch"}
    two.ask("add-device", **watch, wireguard=b64encode(b"w" * 32).decode(), exit=False)
    wait_for("the device is known", lambda: admin.ask("members", mesh="home")["statics"], 20)
    yield "ask-peer", {"node": "two", "name": "delete-static", "arguments": watch}
    yield "rename", {"name": "uno"}
    yield "put-alias", {"alias": "web"}
    yield "put-description", {"description": "the shop"}
    yield "set-service", {"service": {"name": "http", "port": 80}}
    yield "add-static", {"name": "phone", "wireguard": KEY}
    yield "add-device", {"name": "tablet", "wireguard": b64encode(b"t" * 32).decode(), "exit": False}
    yield "device-host", {}
    yield "prepare-device", {"name": "tablet", "renew": True}
    yield "renew-device", {"name": "tablet", "wireguard": b64encode(b"u" * 32).decode()}
    yield "prepare-move", {"name": "tablet", "peer": "two"}
    yield "disable-device", {"name": "tablet"}
    yield "enable-device", {"name": "tablet"}
    yield "grant", {"node": "two", "tags": ["server"], "exit": True}
    yield "set-ipv4", {"range": "10.20.0.0/16"}
    yield "ipv4", {"on": True}
    yield "share", {"network": "192.0.2.0/24", "site": "shop", "translated": True}
    yield "exit", {"offer": True}
    yield "exit", {"use": True, "node": "", "or_direct": True}
    yield "exit", {"use": False, "for": 60}
    yield "add-service-address", {"name": "store", "providers": ["two"], "ports": ["8080"], "check": "/healthz"}
    yield "add-name", {"name": "wiki", "target": "two"}
    plan = {"sections": [], "entries": [], "versions": {}}
    yield "setup-plan", plan
    yield (
        "setup-access",
        {"services": admin.ask("setup-plan", mesh="home", **plan)["services"], "rules": "keep", "text": ""},
    )
    yield "setup-bind", {"bindings": {"two": "a" * 13}}
    yield "forward-domain", {"domain": "office.lan", "target": "two"}
    yield "accept-domain", {"domain": "office.lan"}
    yield "invite", {}
    tokens = admin.ask("list-tokens", mesh="home")["tokens"]
    token = next(each["id"] for each in tokens if each["state"] == "valid")
    yield "publish-code", {"token": token, "box": "Ym94"}
    yield "cancel-token", {"token": token}
    admin.ask("invite", mesh="home", owner="priya", tags=["guest"], member=True)
    yield "check-member", {"owner": "priya"}
    yield "grant-reach", {"owner": "priya", "reach": ["two:ssh", "two:80"]}
    yield "revoke-reach", {"owner": "priya", "reach": ["two:80"]}
    yield "end-reach", {"owner": "priya"}
    yield "end-owner", {"owner": "user--gone"}
    for end in ("rules-undo", "rules-confirm"):
        yield "rules-apply", {"text": "allow: [{from: two}]", "trial": 600, "replace": True}
        yield "rules-preview", {"change": "undo"}
        yield end, {}
    yield "admin-add", {"node": "two"}
    with _webhook() as url:
        yield "notify-add", {"url": url, "watch": ["two"], "ignore": ["tag:laptop"]}
    yield from ((each.name, {}) for each in COMMANDS if each.effect == "read" and each.name not in _NEED_ARGUMENTS)
    yield "guest-destinations", {"wireguard": KEY, "tags": ["user--ada"], "destinations": ["all"]}
    yield "guest-routes", {"owners": [], "destinations": ["two"]}
    yield "why", {"destination": "two"}
    yield "why", {"destination": "two", "port": "ssh"}
    yield "rules-check", {"text": "allow: [{from: two}]"}
    yield "connection-source", {"source": "two"}
    row = {"source": "192.0.2.1", "destination": "", "protocol": "", "port": 0, "outcome": "passed", "age": 1}
    yield "judge-connections", {"node": "two", "rows": [row], "incomplete": ["192.0.2.1"]}
    yield "evicted", {"wireguard": KEY}
    yield "notify-off", {}
    yield "rules-preview", {"change": "remove"}
    yield "rules-remove", {}
    yield "check-name", {"name": "wiki"}
    yield "remove-name", {"name": "wiki"}
    yield "decline-domain", {"domain": "office.lan"}
    yield "admin-remove", {"node": "two"}
    yield "unshare", {"network": "192.0.2.0/24"}
    yield "delete-static", {"name": "phone"}
    yield "delete-static", {"name": "tablet"}
    yield "delete-service", {"name": "http"}
    admin.configure(keepAliveWg=17)
    yield "reload", {}
    root = next(admin.folder.rglob("root.key")).read_text().strip()
    yield "root-exported", {}
    yield "new-mesh", {"name": "work"}
    yield "bridge", {"on": True}
    yield "bridges", {}
    yield "backup", {}
    yield "backup-written", {"meshes": [admin.meshes()["work"]["id"]]}
    yield "root-forget", {}
    yield "root-use", {"root": root}
    two.kill9()
    wait_for("it is dead", lambda: admin.members("home")["two"]["state"] == "pruned", 20)
    yield "identify", {"node": "two"}
    yield "forget", {"node": "two"}
    yield "evict", {"node": "two"}
    yield "recover", {"node": "two", "root": root}
    yield "leave-mesh", {"mesh": "work"}
    yield "rotate-key", {}
