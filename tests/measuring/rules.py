"""Measures how long a member of a large mesh needs to enforce rules, and what they cost its connections.
`recording` measures the same for the connection log.

The mesh has 100 groups of 5, 50 or 300 members, and 200 rules, each of which lets a group reach a port of all members.
"""

import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from ipaddress import IPv6Network
from random import Random
from statistics import median, quantiles

import orjson

from scenarios.real.hosts import Host, World
from smeg.acl.entities import INTERNET_ENTITY, Entity, Kind
from smeg.acl.log_table import TABLE_PREFIX
from smeg.acl.nft_table import open_filter, rules_filter
from smeg.acl.signed_rules import SignedRules
from smeg.acl.targets import targets
from smeg.documents.keys import NodeKey
from smeg.edges.firewalls.nftables import replacement_script
from smeg.model.host_setup.host_plan import Filter
from smeg.model.host_setup.nft_text import changed_elements, table_body
from tests.measuring.processes import speed
from tests.measuring.programs import MESH as MESH_OF_DAEMONS
from tests.measuring.programs import Smegmesh, ask

LINK = "eth0"
MESH = IPv6Network("fd53::/64")
OWN = NodeKey(bytes(32))
TRANSFERS, SECONDS = 11, 1
REAL, VERSIONS = 20, 5
"""Real daemons, and the versions of rules that they get."""
SETTLE, POLL, TIMEOUT = 5.0, 0.04, 60.0
"""Seconds until the daemons are idle, between two polls, and at most."""
WAIT_FOR_KERNEL = """
import select, time
from smeg.edges.netlink.host_watch import NftablesWatch
watch = NftablesWatch()
select.select(watch.descriptors, [], [], 120)
print(time.monotonic())
input()
"""
"""A program that prints when the tables of its host change. It ends later, so that its end costs no time meanwhile."""
PORT = 5201
"""That of iperf3."""


def measure(count: int) -> Iterator[tuple[str, str]]:
    """Measure this with so many members."""
    random = Random(1)
    members = [_member(number) for number in range(1, count + 1)]
    names = [member.name for member in members]
    groups = {f"group-{each}": random.sample(names, min(count, random.choice((5, 50, 300)))) for each in range(100)}
    signed = SignedRules(_text(groups, "m2"), {name: (name,) for name in names})
    began = time.monotonic()
    access = signed.access([*members, INTERNET_ENTITY])
    yield "rules read", _since(began)
    began = time.monotonic()
    wanted = rules_filter(LINK, targets(access, OWN, [MESH]), 0)
    yield "table computed", _since(began)
    yield from _in_kernel(wanted)
    yield "speed of a connection through the mesh, beside that without rules", _through_mesh()
    yield from _spreading()


def _text(groups: Mapping[str, Sequence[str]], client: str) -> str:
    """200 rules. The last one lets `client` measure the speed."""
    random = Random(2)
    allow = [{"from": random.choice(list(groups)), "ports": random.randrange(1, 5000)} for _ in range(199)]
    return orjson.dumps({"groups": groups, "allow": [*allow, {"from": client, "ports": PORT}]}).decode()


def _in_kernel(wanted: Filter) -> Iterator[tuple[str, str]]:
    with World() as world:
        server, client = world.host("server"), world.host("client")
        for host, number in ((server, 1), (client, 2)):
            host.run(["ip", "address", "add", f"fd53::{number}/64", "dev", LINK, "nodad"])

        def load(text: str | None) -> str:
            began = time.monotonic()
            server.run(["nft", "-f", "-"], input=text)
            return _since(began)

        yield f"{sum(map(len, wanted.sets.values()))} elements given to the kernel", load(_replacing(wanted))
        changed = Filter(wanted.chains, {**wanted.sets, "from0v6": wanted.sets["from0v6"] | {"fd53::ffff"}})
        yield "one of them changed", load(changed_elements(LINK, wanted, changed))
        share = _share(
            lambda: speed(client, server, "fd53::1", SECONDS),
            lambda: load(_replacing(wanted)),
            lambda: load(_replacing(open_filter(LINK))),
        )
        yield "speed of a connection over a local link, beside that without rules", share


def _replacing(wanted: Filter) -> str:
    return replacement_script("inet", LINK, table_body(wanted))


def _through_mesh() -> str:
    with World() as world:
        program, (server, client) = _daemons(world, 2)
        text = _text({f"group-{each}": [client.name] for each in range(100)}, client.name)
        return _share(
            lambda: speed(client, server, program.address(server), SECONDS),
            lambda: _apply(server, text),
            lambda: ask(server, "rules-remove", mesh=MESH_OF_DAEMONS),
        )


def _share(transfer: Callable[[], float], add: Callable[[], object], remove: Callable[[], object]) -> str:
    """The speed with rules as a share of that without: the median of several pairs of transfers."""
    shares = []
    for _ in range(TRANSFERS):
        add()
        with_rules = transfer()
        remove()
        shares.append(100 * with_rules / transfer())
    return f"{median(shares):.0f} % ({min(shares):.0f} to {max(shares):.0f})"


def recording(pairs: int) -> Iterator[tuple[str, str]]:
    """Compare so many pairs of transfers to a member, with and without `connectionLog`, in alternating order."""
    with World() as world:
        program, (server, client) = _daemons(world, 2)
        file = server.folder / "node.yaml"
        settings = file.read_text()

        def transfer(is_on: bool) -> float:
            file.write_text(f"{settings}connectionLog: {str(is_on).lower()}\n")
            ask(server, "reload")
            _wait(lambda: (TABLE_PREFIX in server.run(["nft", "list", "tables"]).stdout) == is_on)
            return speed(client, server, program.address(server), SECONDS)

        transfer(is_on=True)  # The first one sets up the tunnel.
        shares = []
        for number in range(pairs):
            speeds = {is_on: transfer(is_on) for is_on in ((True, False) if number % 2 else (False, True))}
            shares.append(100 * speeds[True] / speeds[False])
    low, middle, high = quantiles(shares)
    yield "throughput with the connection log, beside that without", f"{middle:.0f} % (quartiles {low:.0f}, {high:.0f})"


def _spreading() -> Iterator[tuple[str, str]]:
    """The time from the command until all kernels have new rules, and until the admin's daemon knows that."""
    enforced, known = [], []
    with World() as world:
        _, hosts = _daemons(world, REAL)
        time.sleep(SETTLE)
        for port in range(1, VERSIONS + 1):
            waiting = [host.converse([sys.executable, "-c", WAIT_FOR_KERNEL]) for host in hosts]
            time.sleep(SETTLE)
            began = time.monotonic()
            known.append(_apply(hosts[0], f"allow: [{{from: all, ports: {port}}}]"))
            enforced.append(max(float(each.communicate(b"\n")[0]) for each in waiting) - began)
    for what, times in ((f"{REAL} daemons enforce new rules", enforced), ("the admin knows that", known)):
        yield what, f"{median(times):.2f} s ({min(times):.2f} to {max(times):.2f})"


def _daemons(world: World, count: int) -> tuple[Smegmesh, list[Host]]:
    program, hosts = Smegmesh(world), [world.host(f"h{number}") for number in range(count)]
    program.prepare(hosts)
    for host in hosts:
        program.start(host)
    _wait(lambda: len(ask(hosts[0], "members", mesh=MESH_OF_DAEMONS)["members"]) == count)
    return program, hosts


def _apply(admin: Host, text: str) -> float:
    """Apply rules, and return the seconds until all members have reported that they enforce them."""
    began = time.monotonic()
    version = ask(admin, "rules-apply", mesh=MESH_OF_DAEMONS, text=text)["version"]
    _wait(lambda: all(row["version"] == version for row in ask(admin, "rules", mesh=MESH_OF_DAEMONS)["members"]))
    return time.monotonic() - began


def _wait(holds: Callable[[], bool]) -> None:
    until = time.monotonic() + TIMEOUT
    while not holds():
        if time.monotonic() > until:
            raise TimeoutError(f"the daemons do not agree after {TIMEOUT:g} s")
        time.sleep(POLL)


def _member(number: int) -> Entity:
    key = OWN if number == 1 else NodeKey(number.to_bytes(32))
    return Entity(Kind.MEMBER, f"m{number}", f"m{number}", (IPv6Network(f"fd53::{number:x}"),), frozenset([key]))


def _since(began: float) -> str:
    return f"{1000 * (time.monotonic() - began):.0f} ms"
