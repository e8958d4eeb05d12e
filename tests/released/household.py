"""Makes a small mesh with what is new in release 5: DNS records, an accepted domain, and changed devices.

The hosts may have different versions.

`one` has made the mesh `home`, and shares the network of an office. Of the two outside domains with DNS records, `one`
has accepted only `example.org`. It has three devices with `two` as their spare: `phone` was renewed, `tablet` is
disabled, and `laptop` has all options.
"""

from collections.abc import Mapping
from typing import Any

from scenarios.hosts import World
from tests.released import office
from tests.released.network import KEYS, Node, settle, side_by_side, until

NAMES = ("one", "two")
DEVICES = {
    "phone": ("--tag", "family"),
    "tablet": (),
    "laptop": ("--networks", "ranges", "--endpoint", "home.example.net:700", "--mtu", "1300", "--dns", "192.0.2.53"),
}
"""The options with which each device is added."""
TOUR = (
    ("status",), ("name", "list"), ("name", "accept", "example.org"), ("name", "add", "wiki", "one"),
    ("name", "remove", "nothing"), ("name", "forward", "office.lan", "nobody"), ("device", "list"),
    ("device", "disable", "tablet"), ("device", "enable", "laptop"), ("device", "renew", "nothing"),
)  # fmt: skip
"""Commands that change nothing if they run on `one`."""
KNOWN = ("list-names", "list-devices")
"""The requests with which a daemon is asked for what `play` has made."""
DNS = (
    ("wiki.home.smeg", "AAAA"), ("wiki.home.smeg", "A"), ("git.two.home.smeg", "AAAA"), ("printer.home.smeg", "A"),
    ("shop.lab.example.org", "AAAA"), ("phone.home.smeg", "AAAA"), ("phone.home.smeg", "A"),
)  # fmt: skip
"""DNS names and record types for which `one` has an answer."""


def make(world: World, programs: Mapping[str, Mapping[str, str]] | None = None) -> dict[str, Node]:
    """Make the hosts. `programs` has the environments of hosts that run another version, by name."""
    backend, programs = world.wireguard(), programs or {}
    nodes = {name: Node(world.host(name), backend, programs.get(name), role="peer", **KEYS["one"]) for name in NAMES}
    nodes["one"].host.run(["ip", "address", "add", "192.168.77.1/24", "dev", "eth0"])
    return nodes


def play(nodes: Mapping[str, Node]) -> str:
    """Start the daemons, form the mesh, and wait until nothing changes any more. Returns the WireGuard key that the
    phone had before it was renewed."""
    one, two = (nodes[name] for name in NAMES)
    side_by_side(one.start, two.start)
    one.call("new-mesh", name="home")
    two.join("home", one)
    settle(one, "home", len(NAMES))
    one.do(
        ("share", office.OFFICE, "--site", "office", "--as", "10.201.0.0/24"),
        ("name", "add", "wiki", "two"),
        ("name", "add", "*.two.home.smeg", "two"),
        ("name", "add", "*.lab.example.org", "two"),
        ("name", "add", "printer", office.PRINTER, "--site", "office"),
        ("name", "add", "removed", "two"),
        ("name", "remove", "removed"),
        ("name", "forward", "office.lan", "192.168.77.53", "--site", "office"),
        ("name", "accept", "example.org"),
        *(("device", "add", name, "--spare", "two", *options) for name, options in DEVICES.items()),
    )
    former_key = devices(one)["phone"]["wireguard"]
    one.do(("device", "renew", "phone"), ("device", "disable", "tablet"))
    until("the spare knows the changes", lambda: devices(two).get("tablet", {}).get("disabled"))
    settle(one, "home", len(NAMES))
    return former_key


def devices(node: Node) -> dict[str, dict[str, Any]]:
    return {row["name"]: row for row in node.call("list-devices", mesh="home")["devices"]}


def settings(node: Node) -> dict[str, Any]:
    """The answers to `KNOWN`."""
    return {command: node.call(command, mesh="home") for command in KNOWN}


def lasting(answers: Mapping[str, Any]) -> dict[str, Any]:
    """The parts of the result of `settings` that do not change with time."""
    names, rows = answers["list-names"], answers["list-devices"]["devices"]
    return {
        "names": office.pick(names["names"], "forwarded", "target", "node", "site"),
        "accepted": names["accepted"],
        "devices": office.pick(rows, "address", "ipv4", "wireguard", "tags", "spare", "disabled", "options"),
    }
