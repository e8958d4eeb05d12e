"""Rules in the kernel: real packets pass exactly if a simple model of the rules allows them, and `why` does."""

import json
import os
import sys
from collections.abc import Iterable
from itertools import compress, product
from random import Random

import pytest

from scenarios.real.hosts import Host
from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.nft_table import rules_filter
from smeg.acl.senders import senders
from smeg.acl.targets import targets
from smeg.edges.firewalls.nftables import replacement_script
from smeg.model.host_setup.nft_text import table_body
from tests.acl.entities import ADA, BO, CY, ENTITIES, MESH, WEB, key
from tests.acl.questions import connection_check
from tests.acl.random_meshes import HOME, MESHES, NETWORKS, checked
from tests.acl.sample_rules import GROUPS, MEANT, SERVICES, allows, signed
from tests.acl.wide_networks import ENTITIES as WIDE
from tests.daemons.lans import plug
from tests.helpers.left_out import need
from tests.helpers.nodes import make_world, wait_for

pytestmark = pytest.mark.slow

SERVER = """
import socket, threading
def answer(one):
    while True:
        data, sender = one.recvfrom(9)
        one.sendto(data, sender)
listening = []
for port in (22, 25, 80, 53):
    one = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    one.bind(("::", port))
    threading.Thread(target=answer, args=(one,)).start()
    listening.append(socket.create_server(("::", port), family=socket.AF_INET6, backlog=500, dualstack_ipv6=True))
threading.Event().wait()
"""
CLIENT = """
import json, socket, subprocess, sys
def passes(source, to, protocol, port):
    if protocol == "icmp":
        return subprocess.run(["ping", "-c1", "-W1", "-I", source, to], capture_output=True).returncode == 0
    kind = socket.SOCK_STREAM if protocol == "tcp" else socket.SOCK_DGRAM
    with socket.socket(socket.AF_INET6 if ":" in to else socket.AF_INET, kind) as one:
        one.settimeout(20)
        one.bind((source, 0))
        try:
            one.connect((to, port))
            return protocol == "tcp" or one.send(b"x") == len(one.recv(9))
        except (ConnectionError, PermissionError, OSError) as error:
            assert not isinstance(error, TimeoutError), "what is refused gets an answer"
            return False
print(json.dumps([passes(*each) for each in json.load(sys.stdin)]))
"""
ECHO = """
import socket
connection = socket.create_server(("::", 53), family=socket.AF_INET6).accept()[0]
while connection.recv(1):
    connection.send(b"x")
"""
ASKING = """
import socket, sys
connection = socket.create_connection((sys.argv[1], 53))
print("connected")
while connection.send(b"x") and connection.recv(1):
    pass
"""
LOAD = ["nft", "-f", "-"]
PACKETS = [("tcp", 22), ("tcp", 25), ("tcp", 80), ("udp", 25), ("udp", 53), ("icmp", 0)]


def some_rules(random: Random) -> list[dict[str, list[str]]]:
    names = [name for name in MEANT if name not in ("internet", *GROUPS)]

    def rule() -> dict[str, list[str]]:
        ports = random.sample(sorted(SERVICES), random.randint(0, 3))
        ends = {"from": random.sample(names, 2), "to": random.choice((["web"], ["all"], random.sample(names, 2)))}
        return {**ends, **({"ports": ports} if ports else {})}

    return [rule() for _ in range(random.randint(0, 4))]


def test_packets_pass_as_a_simple_model_says() -> None:
    need("nft")
    with make_world() as world:
        client, server = world.host("client"), world.host("server")
        for host, entities in ((client, (ADA, BO, CY)), (server, (WEB,))):
            for entity in entities:
                host.run(["ip", "address", "add", f"{entity.networks[0].network_address}/64", "dev", "eth0", "nodad"])
        # The kernel answers only a few refused packets a second, and this test sends many at once.
        server.run(["sysctl", "-qw", "net.ipv6.icmp.ratelimit=0"])
        server.start([sys.executable, "-c", SERVER])
        wait_for("the server listens", lambda: "]:53" in server.run(["ss", "-lntu6"]).stdout.replace("*:", "]:"), 10)
        random = Random(38)
        for _ in range(12):
            rules = some_rules(random)
            server.run(LOAD, input=table(rules))
            asked = list(product((ADA, BO, CY), PACKETS))
            wanted = [allows(rules, source, WEB, *packet) for source, packet in asked]
            lines = [(address(source), address(WEB), *packet) for source, packet in asked]
            done = client.run([sys.executable, "-c", CLIENT], input=json.dumps(lines))
            assert json.loads(done.stdout) == wanted, rules


IN_MESH = ("10.77.0.1", "fd53::1", "10.77.0.4", "fd53::4", "10.77.129.20", "10.5.0.20", "10.200.0.20")
ROUTER, OFFICE = ("10.77.0.2", "fd53::2"), ("10.21.0.5", "fd99::5")
WIDE_NAMES = ("site:office", "10.0.0.0/8", "10.64.0.0/10", "10.77.0.0/24", "fd00::/8", "site:lab", "10.77.0.1", "web")


def test_the_router_of_a_wide_network_does_what_why_says() -> None:
    """The router is `bo`. One host has the addresses of all other members and sites, and one is in the office."""
    need("nft")
    with make_world() as world:
        mesh, router, office = map(world.host, ("mesh", "router", "office"))
        plug(world, router, "10.21.0.1/16")
        plug(world, office, "10.21.0.5/16")
        scripts = {
            router: [
                *("link set eth0 down", "link set eth0 name smeg-test up", "address add fd99::1/64 dev lan nodad"),
                *("address add 10.77.0.2/8 dev smeg-test", "address add fd53::2/64 dev smeg-test nodad"),
            ],
            mesh: [
                *(f"address add {each}/{'64 nodad' if ':' in each else 8} dev eth0" for each in IN_MESH),
                *("route add 10.21.0.0/16 via 10.77.0.2", "route add fd99::/64 via fd53::2"),
            ],
            office: [
                *("link set eth0 down", "address add fd99::5/64 dev lan nodad"),
                *("route add 10.0.0.0/8 via 10.21.0.1", "route add fd53::/64 via fd99::1"),
            ],
        }
        for host, lines in scripts.items():
            host.run(["ip", "-batch", "-"], input="\n".join(["address flush dev eth0 scope global", *lines]))
            host.start([sys.executable, "-c", SERVER])
        router.run(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
        for host in scripts:
            wait_for("the servers listen", lambda host=host: ":53 " in host.run(["ss", "-lnt6"]).stdout, 10)

        def passing(host: Host, pairs: list[tuple[str, str]]) -> list[tuple[str, str]]:
            done = host.run([sys.executable, "-c", CLIENT], input=json.dumps([(*each, "tcp", 22) for each in pairs]))
            return list(compress(pairs, json.loads(done.stdout)))

        def same_family(sources: Iterable[str], destinations: Iterable[str]) -> list[tuple[str, str]]:
            return [(one, other) for one, other in product(sources, destinations) if (":" in one) == (":" in other)]

        for name in WIDE_NAMES:
            rules = checked([{"from": name, "to": "bo"}, {"from": name, "to": WIDE_NAMES[:5]}], entities=WIDE).signed
            access = rules.access(WIDE)
            wanted = targets(access, key("bo"), NETWORKS), 0, "", NETWORKS, senders(access, key("bo"), NETWORKS)
            router.run(LOAD, input=replacement_script("inet", "test", table_body(rules_filter("smeg-test", *wanted))))
            why = connection_check(EffectiveRules(rules), WIDE, HOME, MESHES).answer
            for host, pairs in (
                (mesh, same_family(IN_MESH, (*ROUTER, *OFFICE))),
                (office, same_family(OFFICE, ROUTER)),
            ):
                assert passing(host, pairs) == [each for each in pairs if why(*each, "22")["allowed"]], name
            to_others = same_family(OFFICE, IN_MESH)
            assert passing(office, to_others) == to_others, "the receivers judge these"


def test_an_allowed_connection_survives_while_the_table_is_replaced() -> None:
    need("nft")
    # In a user namespace, nft loads no table with more than about 100 ports.
    ports = range(3, 400 if os.geteuid() == 0 else 100, 2)
    rules = [{"from": ["ada"], "ports": [f"{port}/tcp" for port in ports]}]
    with make_world() as world:
        client, server = world.host("client"), world.host("server")
        for host, entity in ((client, ADA), (server, WEB)):
            host.run(["ip", "address", "add", f"{address(entity)}/64", "dev", "eth0", "nodad"])
        server.start([sys.executable, "-c", ECHO])
        wait_for("the server listens", lambda: ":53 " in server.run(["ss", "-lnt6"]).stdout, 10)
        asking = client.start([sys.executable, "-u", "-c", ASKING, address(WEB)])
        wait_for("the client is connected", lambda: "connected" in asking.log.read_text(), 10)
        text = table(rules)
        for _ in range(30):
            server.run(LOAD, input=text)
        assert asking.running, asking.log.read_text()


def address(entity: object) -> str:
    return str(entity.networks[0].network_address)


def table(rules: list[dict[str, list[str]]]) -> str:
    """Input for `nft` by which the server enforces these rules."""
    wanted = rules_filter("eth0", targets(signed(rules).access(ENTITIES), key("web"), [MESH]), 0)
    return replacement_script("inet", "eth0", table_body(wanted))
