"""The answers of a daemon in meshes of any size, for tests of the programs that show them."""

from base64 import b32encode, b64encode
from collections.abc import Mapping
from hashlib import blake2b
from ipaddress import IPv6Address
from math import sin
from random import Random
from typing import Any

from tests.cli.complete_answers import CompleteAnswers
from tests.helpers.canned_daemon import CannedDaemon

PLACES = (
    "paris", "tokyo", "lagos", "lima", "oslo", "delhi", "quito", "cairo", "seoul", "porto", "turin", "perth", "miami",
    "accra", "dakar", "hanoi", "izmir", "kyoto", "leeds", "malmo",
)  # fmt: skip
PRESENCE = {"alive": "online", "daemon-down": "online", "pruned": "offline", "quarantined": "unknown"}
NOW = 1_790_000_000
Row = dict[str, Any]

WEBHOOK: Row = {
    "mesh": {"name": "home", "id": "abcdefghijklmnop"}, "sender": {"name": "vps", "node": "v" * 52},
    "host": "ntfy.example.org", "format": "text", "after": 180, "watch": [], "ignore": [], "configured": False,
    "error": "", "services": [], "direct": False,
    "watched": [
        {"name": "laptop", "node": "l" * 52, "offline": False, "reported": False},
        {"name": "nas", "node": "n" * 52, "offline": True, "reported": True},
        {"name": "pi", "node": "p" * 52, "offline": True, "reported": False},
    ],
}  # fmt: skip


def node_id(name: str) -> str:
    return b32encode(blake2b(name.encode(), digest_size=32).digest()).decode().lower().rstrip("=")


class Meshes:
    """The members of each mesh as rows, by the name of the mesh."""

    def __init__(self, seed: int = 1) -> None:
        self.chance = Random(seed)
        self._asked = 0
        self.members: dict[str, list[Row]] = {}
        self.routes: list[Row] = []
        self.events: list[Row] = []

    def add(self, mesh: str, name: str, state: str = "alive", relay: str = "", own: bool = False, **more: Any) -> Row:
        """Add a member. It is a client if it has a `relay`, the name of a peer in the mesh."""
        rows = self.members.setdefault(mesh, [])
        host = blake2b(f"{mesh} {name}".encode(), digest_size=8).digest()
        prefix = b"\xfd" + blake2b(mesh.encode(), digest_size=7).digest()
        quiet = state != "alive"
        number = len(rows)
        via = [{"node": node_id(relay), "name": relay}] if relay else []
        row = {
            "node": node_id(name), "name": name, "alias": "", "description": "", "services": [],
            "address": str(IPv6Address(prefix + host)), "role": "client" if relay else "peer", "state": state,
            "leader": False, "self": own, "wireguard": b64encode(blake2b(host, digest_size=32).digest()).decode(),
            "via": via, "warm": None,
            "endpoints": [] if relay else [f"[2001:db8:{number % 9:x}::{number:x}]:51820"], "protocol": 12,
            "handshake_age": None if state == "pruned" else round(self.chance.uniform(1, 170), 1),
            "received": 0 if quiet else int(self.chance.lognormvariate(17, 2)),
            "sent": 0 if quiet else int(self.chance.lognormvariate(16.6, 2)),
            "path": "self" if own else "none" if state == "pruned" else "relay" if relay else "direct",
            **({"relay": relay} if relay else {}),
            **more,
        }  # fmt: skip
        rows.append(row)
        return row

    def as_admin(self) -> Meshes:
        """Make this machine an admin of all its meshes."""
        for rows in self.members.values():
            for row in rows:
                row["admin"] = row["self"]
        return self

    def happened(self, kind: str, mesh: str, name: str = "", text: str = "") -> None:
        number = len(self.events) + 1
        at = NOW + 7 * number
        node = node_id(name) if name else ""
        event = {"number": number, "time": at, "kind": kind, "mesh": mesh, "node": node, "name": name, "text": text}
        self.events.append(event)

    def serve(self, daemon: CannedDaemon, problems: list[Row] | None = None) -> None:
        """Make a canned daemon answer from these meshes. Later changes to them appear in later answers."""
        daemon.answers = CompleteAnswers(daemon.answers)
        daemon.answers["status"] = lambda said: {
            "version": "2.0.0", "node": node_id("paris-1"), "name": "paris-1", "healthy": not problems,
            "uptime": 86400.0, "problems": problems or [], "meshes": self._briefs(), "actors": [],
            "gossip": {"port": 51800, "connections": 24, "dropped": {}},
        }  # fmt: skip
        daemon.answers["list-meshes"] = lambda said: {"meshes": self._briefs()}
        daemon.answers["members"] = lambda said: self._members(str(said["mesh"]))
        daemon.answers["owned-machines"] = lambda said: {"machines": [], "tokens": []}
        daemon.answers["notify-list"] = {"webhooks": []}
        daemon.answers["parting"] = {"losses": []}
        daemon.answers["routes"] = lambda said: {"routes": self.routes, "offers": []}
        daemon.answers["events"] = lambda said: self._since(said.get("since"), int(said.get("last") or 0))
        daemon.answers["why"] = lambda said: self._allowed(said) if "port" in said else self._why(said["destination"])

    def _briefs(self) -> list[Row]:
        return [
            {
                "name": mesh, "id": node_id(mesh), "interface": f"smeg-{mesh[:8]}", "backend": "dry-run",
                "address": rows[0]["address"], "via": [], "members": len(rows),
                "alive": sum(row["state"] in ("alive", "daemon-down") for row in rows),
                "leader": next((row["node"] for row in rows if row["leader"]), None), "epoch": 812, "state": "active",
            }
            for mesh, rows in self.members.items()
        ]  # fmt: skip

    def _members(self, mesh: str) -> Row:
        name = next(name for name in self.members if mesh in (name, node_id(name)))
        self._asked += 1
        for number, row in enumerate(self.members[name]):
            row["presence"] = PRESENCE[row["state"]]
            if row.get("condition") != "unreachable":
                row["condition"] = row["state"]
            if row["received"] and not row["self"]:
                row["received"] += int(40_000 * (1.15 + sin(self._asked / 7 + number)) * self.chance.uniform(0.7, 1.3))
                row["sent"] += int(25_000 * (1.1 + sin(self._asked / 5 + 2 * number)) * self.chance.uniform(0.7, 1.3))
        return {"mesh": {"name": name, "id": node_id(name)}, "members": self.members[name]}

    def _since(self, since: object, last: int) -> Row:
        first = since if isinstance(since, int) else len(self.events) + 1 - last
        rows = [event for event in self.events if event["number"] >= first]
        return {"run": "1-1", "next": len(self.events) + 1, "missed": 0, "events": rows}

    def _allowed(self, said: Mapping[str, Any]) -> Row:
        rows = {row["address"]: row for rows in self.members.values() for row in rows}
        source, to = rows[said["source"]], rows[said["destination"]]
        return {
            "from": source["name"], "to": to["name"], "mesh": "home", "version": 0, "allowed": True, "reason": "",
            "services": "everything", "notes": [], "machines": [], "source_node": source["node"],
            "via": [{"node": to["node"], "name": to["name"]}],
        }  # fmt: skip

    def _why(self, address: str) -> Row:
        row = next(row for rows in self.members.values() for row in rows if row["address"] == address)
        hops = [*(one["name"] for one in row["via"]), row["name"]]
        steps = [{"from": "here", "to": hop, "mesh": "", "rule": f"{hop} is the next on the way"} for hop in hops]
        return {"destination": address, "name": row["name"], "reached": True, "steps": steps, "problem": ""}


def alone() -> Meshes:
    made = Meshes()
    made.add("paris", "paris-1", own=True, leader=True, handshake_age=None)
    made.happened("mesh-known", "paris", text="the mesh is starting")
    made.happened("mesh-works", "paris", text="this node has the address fd51:7c2e::1")
    return made


def twenty() -> Meshes:
    """Two meshes with two bridges, clients, an exit, a member whose daemon is down, one that is pruned, and a third
    mesh beyond them."""
    made = Meshes(2)
    own: Row = {"own": True, "alias": "gate", "description": "the office's own machine", "handshake_age": None}
    made.add("europe", "paris-1", **own, services=[{"name": "http", "port": 80, "protocol": "tcp", "text": []}])
    for name in ("porto-1", "turin-1", "oslo-1", "leeds-1", "malmo-1"):
        made.add("europe", name, leader=name == "oslo-1", exit=name == "malmo-1")
    made.add("europe", "izmir-1", "daemon-down")
    made.add("europe", "cairo-1", "pruned")
    for name, relay in (("laptop-ada", "porto-1"), ("laptop-bo", "porto-1"), ("phone-ada", "turin-1")):
        made.add("europe", name, relay=relay)
    made.add("europe", "laptop-cy", "quarantined", relay="leeds-1")
    for name in ("tokyo-1", "seoul-1", "hanoi-1", "kyoto-1", "perth-1"):
        made.add("asia", name, leader=name == "seoul-1")
    made.add("asia", "laptop-dee", relay="tokyo-1")
    for bridge in ("bridge-a", "bridge-b"):
        made.add("europe", bridge)
        made.add("asia", bridge)
    made.add("asia", "paris-1", **own)
    made.members["europe"][1]["services"] = [{"name": "postgresql", "port": 5432, "protocol": "tcp", "text": []}]
    exit_, beyond = node_id("malmo-1"), node_id("perth-1")
    made.routes = [
        {"mesh": "europe", "prefix": "::/0", "via": "malmo-1", "node": exit_, "path": ["europe"],
         "bridges": ["malmo-1"], "state": "chosen", "parts": ["::/0"], "rule": "the only path"},
        {"mesh": "asia", "prefix": "fd11:2233:4455:6677::/64", "via": "perth-1", "node": beyond,
         "path": ["asia", "oceania"], "bridges": ["perth-1"], "state": "chosen", "parts": [], "rule": "the only path"},
    ]  # fmt: skip
    for kind, mesh, name, text in (
        ("joined", "europe", "phone-ada", "as client, fd51:7c2e::3"),
        ("route", "asia", "perth-1", "fd11:2233:4455:6677::/64 through perth-1"),
        ("leader", "asia", "seoul-1", ""),
        ("pruned", "europe", "cairo-1", ""),
        ("quarantined", "europe", "laptop-cy", ""),
        ("daemon-down", "europe", "izmir-1", ""),
        ("pruned", "asia", "kyoto-1", ""),
        ("back", "asia", "kyoto-1", ""),
    ):
        made.happened(kind, mesh, name, text)
    return made


def team(number: int) -> Meshes:
    """One mesh as a laptop sees it. A sixth of the machines are servers, and every third other one is relayed."""
    made, servers = Meshes(5), PLACES[: (number + 5) // 6]
    for at, name in enumerate(servers):
        made.add("home", name, leader=not at, ipv4=f"10.219.0.{at + 1}")
    for at in range(number - len(servers)):
        name = f"{('laptop', 'nas', 'workstation')[at % 3]}-{at + 1}"
        row = made.add("home", name, relay=servers[at % len(servers)], own=not at, ipv4=f"10.219.116.{at + 1}")
        if at and at % 3 != 1:
            row["path"] = "direct"
            del row["relay"]
    return made


def many(number: int = 3000) -> Meshes:
    """One mesh with this number of members. Three quarters of them are clients, and about three in a hundred are not
    alive."""
    made = Meshes(3)
    peers = [f"{PLACES[at % len(PLACES)]}-{at // len(PLACES) + 1}" for at in range(number // 4)]
    chance = Random(4)
    own: Row = {"own": True, "handshake_age": None, "alias": "gate"}
    for name in peers:
        state = chance.choices(("alive", "daemon-down", "pruned"), (96, 1, 3))[0] if name != "paris-1" else "alive"
        made.add("planet", name, state, leader=name == "tokyo-2", **(own if name == "paris-1" else {}))
    for at in range(number - len(peers)):
        state = chance.choices(("alive", "daemon-down", "pruned", "quarantined"), (970, 8, 20, 2))[0]
        made.add("planet", f"client-{at + 1}", state, relay=chance.choice(peers))
    for _ in range(60):
        made.happened(chance.choice(("joined", "back", "pruned", "daemon-down")), "planet", chance.choice(peers))
    return made
