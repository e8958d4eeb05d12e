"""Makes a small mesh with what is new in release 3: rules, a tag, a shared network, an exit and IPv4 addresses.

The hosts may have different versions.

`one` has made the mesh `home`. It shares the network of an office and is an exit. `two` has the tag `server`, and
`four` uses the exit. These two are clients without a direct path, so `one` relays their packets. The host `outside` is
no member: it plays a printer in the office, and the internet.
"""

from collections.abc import Mapping
from typing import Any

from scenarios.hosts import Host, World
from tests.released import network
from tests.released.network import KEYS, Node, settle, side_by_side, until

NAMES = ("one", "two", "four")
OFFICE, PRINTER, PRINTER_IN_RANGE = "192.168.77.0/24", "192.168.77.20", "10.201.0.20"
INTERNET = "198.51.100.80"
RULES = f"""\
groups:
  servers: tag:server
allow:
  - {{from: four}}
  - {{from: all, to: servers, ports: [http, 8000-8100, 53/udp, icmp]}}
  - {{from: two, to: "site:office"}}
tests:
  - {{from: two, to: one, port: 22, reach: no}}
  - {{from: four, to: {PRINTER}, port: 631, reach: yes}}
"""
TOUR = (
    *network.TOUR, ("shares",), ("rules", "show", "home"), ("rules", "status", "home"),
    ("rules", "check", "home", "rules.yaml"), ("rules", "diff", "home", "rules.yaml"), ("rules", "confirm", "home"),
    ("why", "two", "one", "--port", "22"), ("why", PRINTER), ("unshare", "192.168.99.0/24"), ("exit", "use", "nobody"),
)  # fmt: skip
"""Commands that change nothing."""
KNOWN = (("rules", {"mesh": "home"}), ("shares", {}), ("exits", {}), ("members", {"mesh": "home"}))
"""The requests with which a daemon is asked for the settings that `play` has made."""


def make(world: World, programs: Mapping[str, Mapping[str, str]] | None = None) -> dict[str, Node]:
    """Make the hosts. `programs` has the environments of hosts that run another version, by name."""
    backend, programs = world.wireguard(), programs or {}
    keys = {"one": KEYS["one"], "two": {**KEYS["one"], "role": "client"}, "four": {"role": "client"}}
    nodes = {name: Node(world.host(name), backend, programs.get(name), **keys[name]) for name in NAMES}
    for name, other in (("two", "four"), ("four", "two")):
        for family in (4, 6):
            nodes[name].host.run(["ip", "route", "add", "unreachable", str(nodes[other].host.address(family))])
    outside, one = world.host("outside"), nodes["one"].host
    outside.run(["ip", "address", "add", f"{PRINTER}/24", "dev", "eth0"])
    outside.run(["ip", "address", "add", f"{INTERNET}/32", "dev", "lo"])
    one.run(["ip", "address", "add", "192.168.77.1/24", "dev", "eth0"])
    one.run(["ip", "route", "add", "default", "via", str(outside.address(4))])
    for node in nodes.values():
        (node.host.folder / "rules.yaml").write_text(RULES)
    return nodes


def play(nodes: Mapping[str, Node]) -> None:
    """Form the mesh with daemons that have just been started, and wait until all settings work."""
    one, two, four = (nodes[name] for name in NAMES)
    one.call("new-mesh", name="home")
    side_by_side(lambda: two.join("home", one, "--tag", "server"), lambda: four.join("home", one, "--role", "client"))
    until("one knows all", lambda: len(one.members("home")) == len(NAMES))
    one.do(
        ("ipv4", "home", "on", "--range", "172.20.0.0/16"),
        ("share", OFFICE, "--site", "office", "--as", "10.201.0.0/24"),
        ("exit", "offer"),
        ("rules", "apply", "home", "rules.yaml"),
    )
    until("four knows the exit", lambda: four.call("exits")["exits"])
    four.do(("exit", "use", "one"))
    settle(one, "home", len(NAMES))
    wait_until_all_works(nodes)


def wait_until_all_works(nodes: Mapping[str, Node]) -> None:
    """Wait until pings get where the rules allow them, over IPv6 and IPv4, and the rules refuse the others."""
    one, two, four = (nodes[name] for name in NAMES)
    until("all have IPv4 addresses", lambda: all("ipv4" in row for row in one.members("home").values()))
    members = one.members("home")
    allowed = [(two, PRINTER), (four, PRINTER_IN_RANGE), (four, INTERNET), (four, members["one"]["address"])]
    allowed += [(node, members["two"][field]) for node in (one, four) for field in ("address", "ipv4")]
    for node, address in allowed:
        node.wait_until_it_pings(address)
    for node, name in ((two, "one"), (two, "four")):
        argv = ["ping", "-c1", "-W1", members[name]["address"]]
        until(f"{name} refuses {node.host.name}", lambda: "prohibited" in node.host.run(argv, check=False).stdout)  # noqa: B023


def settings(node: Node) -> dict[str, Any]:
    """The answers to `KNOWN`."""
    return {command: node.call(command, **arguments) for command, arguments in KNOWN}


def table_names(host: Host) -> set[str]:
    """The family and the name of each table of nftables."""
    return {line.removeprefix("table ") for line in host.run(["nft", "list", "tables"]).stdout.splitlines()}


def tables(host: Host) -> dict[str, str]:
    """The text of each table of nftables, by its family and name."""
    return {name: host.run(["nft", "-s", "list", "table", *name.split()]).stdout for name in sorted(table_names(host))}


def pick(rows: list[dict[str, Any]], *fields: str) -> dict[str, list[Any]]:
    """These fields of each row, by its name."""
    return {row["name"]: [row.get(field) for field in fields] for row in rows}


def lasting(answers: Mapping[str, Any]) -> dict[str, Any]:
    """The parts of the result of `settings` that do not change with time."""
    rules, exits = answers["rules"], answers["exits"]
    return {
        "members": pick(answers["members"]["members"], "node", "address", "role", "ipv4", "tags"),
        "rules": [rules[field] for field in ("version", "text", "signed", "by")],
        "shares": pick(answers["shares"]["shares"], "network", "range", "site", "translated", "used"),
        "exits": [exits["uses"], exits["offers"], pick(exits["exits"], "used", "ipv4")],
    }
