"""The connection log in the kernel, with real packets: a `router` between a host in its mesh and one on its LAN."""

import sys
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_network

import msgspec
import pytest

from scenarios.real.hosts import Host
from smeg.acl.entities import Entity, Kind
from smeg.acl.log_table import FIRST_ROWS, TABLE_PREFIX, log_chains
from smeg.model.host_setup.connection_log import ConnectionLog
from tests.daemons.lans import plug
from tests.edges.nft_runs import TOP
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world, wait_for

pytestmark = pytest.mark.slow

DAEMON = f"""
import msgspec, queue, sys
sys.path.insert(0, {str(TOP)!r})
from actors.host.edges.connection_logs import ConnectionLogs
from smeg.messages import ConnectionsAsked
logs, answers = ConnectionLogs(sys.exit), queue.Queue()
logs.wanted["mesh"] = sys.stdin.read()
logs.ensure(sys.argv[1] == "True", (), None)
logs.read(ConnectionsAsked(1, "mesh"), answers.put)
print(msgspec.json.encode(answers.get(timeout=20).log).decode())
"""
"""Each run is a new daemon, which has to adopt the rows."""
SEND = """
import socket, sys
source, to, kind, first, last = sys.argv[1:]
for port in range(int(first), int(last) + 1):
    with socket.socket(socket.AF_INET6 if ":" in to else socket.AF_INET, getattr(socket, kind)) as one:
        one.settimeout(5)
        one.bind((source, 0))
        if one.connect_ex((to, port)) == 0:
            one.send(b"x")
"""
HOLD = """
import socket, sys, time
one = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM)
for _ in range(600):
    one.sendto(b"x", (sys.argv[1], 514))
    time.sleep(0.1)
"""
FIREWALL = """table inet own {
  chain in { type filter hook input priority -500; tcp dport %d reject with tcp reset; }
  chain through { type filter hook forward priority 5000; tcp dport 82 reject with tcp reset; }
  chain service {
    type nat hook prerouting priority -100; ip daddr 10.21.9.9 redirect; ip6 daddr fd21::9:9 redirect;
    udp dport 53 redirect to :5353
  }
}"""


@dataclass(frozen=True)
class Addresses:
    bo: str
    cy: str
    router: str
    device: str
    printer: str
    service: str
    site: str
    """On the internet."""


V4 = Addresses("10.77.0.1", "10.77.0.3", "10.77.0.2", "10.78.0.1", "10.21.0.5", "10.21.9.9", "203.0.113.9")
V6 = Addresses("fd53::1", "fd53::3", "fd53::2", "fd54::1", "fd21::5", "fd21::9:9", "2001:db8:9::9")
SELF = Entity(Kind.MEMBER, "", "", (ip_network(V4.router), ip_network(V6.router)))
DEVICE = Entity(Kind.DEVICE, "", "", (ip_network(V4.device), ip_network(V6.device)))
SUBNET = Entity(Kind.NETWORK, "", "", (ip_network("10.21.0.0/16"), ip_network("fd21::/64")))


@dataclass
class Site:
    mesh: Host
    router: Host
    lan: Host

    def log(self, protected: tuple[Entity, ...] = (SELF, DEVICE, SUBNET), is_on: bool = True) -> ConnectionLog:
        chains = log_chains(["smeg-test"], protected, 51800)
        done = self.router.run([sys.executable, "-c", DAEMON, str(is_on)], input=chains)
        return msgspec.json.decode(done.stdout, type=ConnectionLog)

    def send(self, source: str, to: str, port: int, kind: str = "SOCK_STREAM", last: int = 0) -> None:
        self.mesh.run([sys.executable, "-IS", "-c", SEND, source, to, kind, str(port), str(last or port)])


def rows(log: ConnectionLog) -> dict[tuple[str, str, str, int, str], int]:
    return {msgspec.structs.astuple(each)[:5]: each.age for each in log.attempts}


@pytest.fixture
def site() -> Iterator[Site]:
    need("nft")
    with make_world() as world:
        mesh, router, lan = map(world.host, ("mesh", "router", "lan"))
        plug(world, router, "10.21.0.1/16")
        plug(world, lan, "10.21.0.5/16")
        scripts = {
            router: [
                *("link set eth0 down", "link set eth0 name smeg-test up", "address add fd21::1/64 dev lan nodad"),
                *(f"address add {V4.router}/24 dev smeg-test", f"address add {V6.router}/64 dev smeg-test nodad"),
                *("route replace default via 10.21.0.5", "route replace ::/0 via fd21::5"),
            ],
            mesh: [
                *(f"address add {each}/24 dev eth0" for each in (V4.bo, V4.cy)),
                *(f"address add {each}/64 dev eth0 nodad" for each in (V6.bo, V6.cy)),
                *(f"route replace default via {V4.router}", f"route replace ::/0 via {V6.router}"),
            ],
            lan: [
                *("link set eth0 down", "address add fd21::5/64 dev lan nodad"),
                *(f"address add {each} dev lo" for each in (V4.device, V6.device, V4.site, V6.site)),
                *("route replace default via 10.21.0.1", "route replace ::/0 via fd21::1"),
            ],
        }
        for host, lines in scripts.items():
            host.run(["ip", "-batch", "-"], input="\n".join(["address flush dev eth0 scope global", *lines]))
        router.run(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
        router.run(["nft", "-f", "-"], input=FIREWALL % 82)
        site = Site(mesh, router, lan)
        assert site.log().attempts == ()
        yield site


def test_protected_destinations_are_recorded_and_no_others(site: Site) -> None:
    expected = set()
    for at in (V4, V6):
        for to in (at.router, at.device, at.printer, at.service):
            site.send(at.bo, to, 80)
            site.send(at.bo, to, 82)
            site.send(at.bo, to, 514, "SOCK_DGRAM")
            ends = [("tcp", 80, "passed"), ("tcp", 82, "failed"), ("udp", 514, "passed")]
            expected |= {(at.bo, to, *each) for each in ends}
        site.send(at.bo, at.router, 51800)
        site.mesh.run(["ping", "-c1", "-I", at.bo, at.router])
        site.send(at.cy, at.site, 443)
        site.send(at.cy, at.site, 53, "SOCK_DGRAM")
        expected.add((at.cy, "", "", 0, "passed"))

    log = site.log(protected=(SELF,))  # New chains keep the rows.
    assert (set(rows(log)), log.incomplete) == (expected, ())
    assert log.covers < 600
    listed = site.router.run(["nft", "list", "ruleset"]).stdout
    assert V4.site not in listed
    assert V6.site not in listed

    assert site.log(is_on=False) == ConnectionLog(not_recorded="off")
    assert TABLE_PREFIX not in site.router.run(["nft", "list", "tables"]).stdout


def test_a_shared_subnet_is_recorded_at_the_mesh_address_of_its_router_only(site: Site) -> None:
    for at, in_lan in ((V4, "10.21.0.1"), (V6, "fd21::1")):
        for source, to in ((at.printer, at.router), (at.printer, in_lan), (at.site, at.router)):
            site.lan.run([sys.executable, "-IS", "-c", SEND, source, to, "SOCK_STREAM", "80", "80"])
    assert set(rows(site.log())) == {(at.printer, at.router, "tcp", 80, "passed") for at in (V4, V6)}


def test_a_port_scan_hides_nobody_else(site: Site) -> None:
    for at in (V4, V6):
        site.send(at.bo, at.router, 1000, "SOCK_DGRAM", last=21_000)
        site.send(at.cy, at.router, 80)
        site.send(at.cy, at.router, 82)
    log = site.log()
    assert log.incomplete == (V4.bo, V6.bo)
    for at in (V4, V6):
        assert {(at.cy, at.router, "tcp", 80, "passed"), (at.cy, at.router, "tcp", 82, "failed")} <= rows(log).keys()
        assert [each.outcome for each in log.attempts if each.source == at.bo] == ["passed"] * FIRST_ROWS


def test_an_open_connection_stays_fresh_and_a_later_failure_is_listed_too(site: Site) -> None:
    for at in (V4, V6):
        site.mesh.start([sys.executable, "-IS", "-c", HOLD, at.router])
        site.send(at.bo, at.router, 80)
    wait_for("the rows age", lambda: min(age for row, age in rows(site.log()).items() if row[3] == 80) >= 3, 30)
    site.router.run(["nft", "-f", "-"], input=FIREWALL % 80)
    for at in (V4, V6):
        site.send(at.bo, at.router, 80)

    ages = {row[1:]: age for row, age in rows(site.log()).items()}
    for at in (V4, V6):
        assert ages[at.router, "udp", 514, "passed"] <= 1
        assert ages[at.router, "tcp", 80, "failed"] < ages[at.router, "tcp", 80, "passed"]
    assert len(ages) == 6


def test_a_table_that_was_deleted_is_an_error_and_no_empty_log(site: Site) -> None:
    script = DAEMON.replace("ConnectionLogs(sys.exit)", "ConnectionLogs(print)")
    script = script.replace("logs.read(", "import os; os.system('nft flush ruleset'); logs.read(")
    done = site.router.run([sys.executable, "-c", script, "True"], input=log_chains(["smeg-test"], (SELF,), 51800))
    error, log = done.stdout.splitlines()
    assert error.startswith("cannot read the connection log: ")
    assert msgspec.json.decode(log, type=ConnectionLog) == ConnectionLog(not_recorded="failed")
