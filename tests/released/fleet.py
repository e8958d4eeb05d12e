"""Makes a small mesh with what is new in release 4. The hosts may have different versions.

`one` has made the mesh `home`. It is an exit, shares a network both ways, and has two devices: `phone` has `two` as its
spare, and `laptop` uses the exit. `two` is configured by variables, has joined by `tokenFile`, and is now called `web`.
`job` is ephemeral, and `gone` has been forgotten. Their token names the place of `two`, and not its key.
"""

from collections.abc import Mapping
from typing import Any

from scenarios.hosts import World
from tests.released import office
from tests.released.network import KEYS, Node, settle, side_by_side, until

NAMES = ("one", "two", "job", "gone")
LIVING = NAMES[:3]
VARIABLES = {"SMEG_TOKEN_FILE": "/run/home/token", "SMEG_ALIAS": "shop", "SMEG_SERVICES": "http:80,dns:53/udp"}
"""In the environment of `two`."""
TOUR = (
    ("status",), ("members", "home"), ("device", "list"), ("list-tokens", "--all"), ("history",), ("shares",),
    ("inventory",), ("targets", "--service", "http"), ("forget", "--dead-for", "7d", "--dry-run"),
    ("forget", "nobody"), ("rename", "one"), ("rename", "web"), ("device", "remove", "nothing"), ("why", "phone"),
    ("invite", "--ephemeral", "--via", "mesh.example.org"),
)  # fmt: skip
"""Commands that change nothing if they run on `one`."""
KNOWN = ("members", "list-devices")
"""The requests with which a daemon is asked for what `play` has made."""
DNS = (("web.home.smeg", "AAAA"), ("two.home.smeg", "AAAA"), ("phone.home.smeg", "A"), ("laptop.home.smeg", "AAAA"))


def make(world: World, programs: Mapping[str, Mapping[str, str]] | None = None) -> dict[str, Node]:
    """Make the hosts. `programs` has the environments of hosts that run another version, by name."""
    programs, backends = programs or {}, dict.fromkeys(("one", "two"), world.wireguard())
    keys = {"one": KEYS["one"], "job": {"role": "client"}, "gone": {"role": "client"}}
    nodes = {
        name: Node(world.host(name), backends.get(name, "dry-run"), programs.get(name), **keys.get(name, {}))
        for name in NAMES
    }
    nodes["two"].env = {**programs.get("two", {}), **VARIABLES}
    nodes["one"].host.run(["ip", "address", "add", "192.168.77.1/24", "dev", "eth0"])
    nodes["one"].host.run(["ip", "route", "add", "default", "via", "192.168.77.254"])
    return nodes


def play(nodes: Mapping[str, Node]) -> str:
    """Start the daemons, form the mesh, and wait until nothing changes any more. Returns the token with the place."""
    one, two, job, gone = (nodes[name] for name in NAMES)
    one.start()
    one.call("new-mesh", name="home")
    token = one.ask("invite", "--uses", "5", "--expires", "3650d", "--via", str(two.host.address(4)))["token"]
    (two.host.folder / "token").write_text(token)
    (two.host.folder / "token").chmod(0o600)
    side_by_side(two.start, job.start, gone.start)
    gone.call("join-mesh", token=token)
    job.join("home", one, "--ephemeral", "--uses", "10", "--expires", "3650d", "--tag", "ci")
    settle(one, "home", len(NAMES))
    gone.daemon.kill9()
    two.ask("rename", "web")
    until("one knows the new name", lambda: one.members("home").get("web", {}).get("role") == "peer")
    until("gone is dead", lambda: one.members("home")["gone"]["state"] == "pruned")
    one.do(
        ("forget", "gone"),
        ("exit", "offer"),
        ("share", office.OFFICE, "--both-ways"),
        ("device", "add", "phone", "--spare", "web", "--tag", "family", "--expires", "3650d", "--output", "phone.conf"),
        ("device", "add", "laptop", "--exit", "--output", "laptop.conf"),
    )

    def knows_devices(node: Node) -> bool:
        rows = node.call("list-devices", mesh="home")["devices"]
        return {(row["name"], row["spare"]) for row in rows if row["ipv4"]} == {("phone", "web"), ("laptop", None)}

    until("all know the devices", lambda: all(knows_devices(nodes[name]) for name in LIVING))
    settle(one, "home", len(LIVING))
    return token


def settings(node: Node) -> dict[str, Any]:
    """The answers to `KNOWN`."""
    return {command: node.call(command, mesh="home") for command in KNOWN}


def lasting(answers: Mapping[str, Any]) -> dict[str, Any]:
    """The parts of the result of `settings` that do not change with time."""
    members, devices = answers["members"]["members"], answers["list-devices"]["devices"]
    return {
        "members": office.pick(members, "node", "address", "ipv4", "tags", "alias", "services", "ephemeral"),
        "devices": office.pick(
            devices, "address", "ipv4", "wireguard", "tags", "first_peer", "spare", "expires", "uses_exit", "added_here"
        ),
    }
