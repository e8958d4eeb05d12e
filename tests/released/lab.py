"""Makes a small mesh with what is new in release 7: manifests, an accepted loss, and a chosen IPv4 address.

`one` has made the mesh `home`, lost its database, and accepted that loss. Since then it has signed a document for each
topic of a manifest. `two` has chosen its IPv4 address. `three` has been evicted.
"""

import time
from collections.abc import Mapping
from typing import Any

from scenarios.real.hosts import World
from tests.released.network import Node, answers, settle, side_by_side, until

NAMES = ("one", "two", "three")
NETWORK, CHOSEN = "172.20.0.0/16", "172.20.0.5"
RULES = "allow:\n  - {from: all, to: 'tag:server', ports: [http]}\n"
TOUR = (("accept-loss", "home"), ("show", "two"))
"""Commands that change nothing on `one`."""


def make(world: World) -> dict[str, Node]:
    keys: dict[str, dict[str, Any]] = {"two": {"ipv4Address": CHOSEN}}
    return {name: Node(world.host(name), world.wireguard(), role="peer", **keys.get(name, {})) for name in NAMES}


def play(nodes: Mapping[str, Node]) -> dict[str, Any]:
    """Start the daemons and form the mesh. Returns the answers of `one`, and a token from before its loss."""
    one, two, three = (nodes[name] for name in NAMES)
    side_by_side(one.start, two.start, three.start)
    one.call("new-mesh", name="home")
    old_token = one.ask("invite", "home", "--expires", "3650d")["token"]
    _lose_database(one)
    side_by_side(lambda: two.join("home", one, "--tag", "server"), lambda: three.join("home", one))
    settle(one, "home", len(NAMES))
    one.ask("invite", "home", "--uses", "7", "--expires", "3650d")
    (unused,) = (row for row in one.ask("list-tokens", "home")["tokens"] if row["uses"] == 7)
    (one.host.folder / "rules.yaml").write_text(RULES)
    one.do(
        ("ipv4", "home", "on", "--range", NETWORK),
        ("grant", "home", "two", "--tag", "lab"),
        ("rules", "apply", "home", "rules.yaml"),
        ("name", "add", "wiki", "two"),
        ("cancel-token", "home", unused["id"]),
        ("admin", "add", "home", "two"),
        ("evict", "home", "three"),
    )
    until("two has its address", lambda: one.members("home")["two"].get("ipv4") == CHOSEN)
    settle(one, "home", 2)
    return {"old_token": old_token, "answers": answers([one], TOUR), "wall": int(time.time())}


def _lose_database(node: Node) -> None:
    node.stop()
    for file in (node.host.folder / "state").glob("state.db*"):
        file.unlink()
    node.start()
    until("the loss is accepted", lambda: node.ask("accept-loss", "home")["changed"])
