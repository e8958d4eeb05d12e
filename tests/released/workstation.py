"""Uses what is new in release 6: `down`, web sign-ins, kept tokens, and split DNS with a port and a second server.

The daemons are those that `up` starts, with the default folders.

`server` has made the mesh `home`, is its exit node, and serves the web UI. `laptop` uses the exit node, has signed in,
and ends up down. `newcomer` has exchanged a short code, but a firewall has kept it from joining.
"""

import json
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from scenarios.real.hosts import World
from tests.daemons.fresh import fresh
from tests.released.folders import get_state
from tests.released.network import PATIENT, Node, answers, settle, side_by_side, until

NAMES = ("server", "laptop", "newcomer")
CONFIG, STATE, CODES = "etc/smegmesh", "var/lib/smegmesh", "run/smegmesh-codes"
TOUR = (
    ("ip",), ("ip", "laptop"), ("show", "laptop"), ("show", "nobody"), ("exit", "list"), ("name", "list"), ("web",),
    ("web", "list"), ("web", "remove", "nobody"),
)  # fmt: skip
"""Commands that change nothing on `server`."""
DOWNS = ("--direct", "--keep-block")
_NO_GOSSIP = "table inet closed { chain output { type filter hook output priority 0; tcp dport 51800 reject; }; }"


def make(world: World, programs: Mapping[str, str] | None = None) -> dict[str, Node]:
    """Make the hosts. `programs` is their environment if they run another version."""
    nodes = {name: Node(fresh(world, name), world.wireguard(), programs) for name in NAMES}
    for node in nodes.values():
        node.host.run(["ip", "route", "add", "default", "dev", "eth0"])
    return nodes


def folder(node: Node, path: str) -> Path:
    """A folder of the host, as seen from outside."""
    return node.host.folder.parents[1] / path


def start_api(server: Node) -> None:
    server.daemon = server.host.start(["smeg-api"], env=server.env)
    until("smeg-api answers", lambda: server.cli("web", "list").returncode == 0)


def request(laptop: Node, url: str, *options: str) -> Any:
    """The JSON of a successful answer of the API."""
    argv = ["curl", "--silent", "--fail", "--globoff", "--header", "Content-Type: application/json", *options, url]
    return json.loads(laptop.host.run(argv, timeout=PATIENT).stdout)


def play(nodes: Mapping[str, Node]) -> dict[str, Any]:
    """Returns what the hosts have answered and stored."""
    server, laptop, newcomer = (nodes[name] for name in NAMES)
    side_by_side(lambda: server.ask("up", "--no-invite", "--role", "peer"), newcomer.start)
    laptop.ask("up", "--no-invite", "-", input=server.ask("invite")["token"])
    server.do(("name", "forward", "office.lan", "server:5353", "--second", "laptop"), ("exit", "offer"))
    settle(server, "home", 2)
    until("the laptop knows the exit node", lambda: laptop.call("exits")["exits"])
    laptop.ask("exit", "use", "server")
    kept = {"web": _sign_in(server, laptop), "code": _fail_to_join(server, newcomer), "wall": int(time.time())}
    kept |= {"answers": answers([server], TOUR), "names": server.call("list-names", mesh="home")["names"], "down": {}}
    for option in DOWNS:
        kept["answers"] |= answers([laptop], (("down", option),))
        kept["down"][option] = {path: get_state(folder(laptop, path)) for path in (CONFIG, STATE)}
    return kept


def _sign_in(server: Node, laptop: Node) -> dict[str, Any]:
    start_api(server)
    link = server.ask("web")
    page, secret = link["link"].split("#link=")
    laptop.wait_until_it_pings(server.members("home")["server"]["address"])
    token = request(laptop, f"{page}api/v2/sign-in", "--data", json.dumps({"secret": secret}))["token"]
    return {"page": page, "mesh": link["mesh"]["id"], "token": token, "list": server.ask("web", "list")}


def _fail_to_join(server: Node, newcomer: Node) -> dict[str, Any]:
    code = server.ask("invite", "--code")["code"]
    newcomer.host.run(["nft", _NO_GOSSIP])
    failed = newcomer.cli("join-mesh", code, "--timeout", "20")
    assert "the code works for an hour" in " ".join(failed.stderr.split()), failed.stderr
    newcomer.host.run(["nft", "delete table inet closed"])
    return {"typed": code, "files": get_state(folder(newcomer, CODES))}
