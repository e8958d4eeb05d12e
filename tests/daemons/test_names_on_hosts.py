"""Common resolvers find the names of three hosts with real WireGuard, with the configuration files that
docs/guides/dns.md shows."""

import json
import os
import re
import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from textwrap import dedent

import pytest

from scenarios.real.hosts import World
from tests.daemons.fresh import fresh
from tests.daemons.resolved import RESOLVED, run_resolved, start_resolved
from tests.helpers.nodes import PATIENCE, Node, start_mesh, wait_for, wait_until_all_alive

MESH = "home"
PAGE = (Path(__file__).parents[2] / "docs" / "guides/dns.md").read_text()
EXAMPLES = ("e.2.4.9.9.a.9.d.a.2.b.b.1.5.d.f.ip6.arpa", "98.10.in-addr.arpa")
"""The reverse zones in the examples on the page."""
DNSMASQ = ("--no-daemon", "--conf-file=dnsmasq.conf", "--log-facility=-")


@pytest.fixture(scope="module")
def nodes(world: World) -> list[Node]:
    """All nodes have DNS servers on loopback. The second one also registers its server with systemd-resolved. The last
    one has a service, and in the last test it also answers at its address in the mesh."""
    backend = world.wireguard()
    made = [Node(world.host(f"n{number}"), backend, dnsAddress="::1", dnsResolved=False) for number in range(1, 4)]
    made[1] = Node(made[1].host, backend, dnsAddress="::1", dnsZone="internal")
    start_mesh(made, MESH)
    wait_until_all_alive(made, MESH)
    made[0].call("set-ipv4", mesh=MESH, range="172.20.0.0/16")
    for node in made:
        wait_for(f"{node.name} has IPv4", lambda node=node: "20.172.in-addr.arpa" in reverse_zones(node), 20)
        for other in made:
            node.ipv4_of(MESH, other.name)
    made[2].ask_in_process("put-alias", MESH, "web")
    made[2].ask_in_process("set-service", MESH, "http", "--port", "8080", "--text", "path=/")
    for node in made:
        wait_for(f"{node.name} knows web", lambda node=node: len(node.members(MESH)["n3"]["services"]) == 1, 20)  # type: ignore[misc]
    return made


def dig(node: Node, server: str, *question: str, check: bool = True) -> list[str]:
    """The lines that dig prints. Without `check`, there are none if no server answers."""
    if shutil.which("dig") is None:
        pytest.skip("there is no dig here")
    done = node.host.run(["dig", f"@{server}", "+short", "+tries=5", *question], check=check, timeout=60 * PATIENCE)
    if done.returncode != 0:
        return []
    return [line for line in done.stdout.splitlines() if line]


def asks(node: Node, server: str, zone: str = f"{MESH}.smeg") -> bool:
    """Whether the resolver runs already, and forwards queries to the node."""
    return dig(node, server, "AAAA", f"n1.{zone}", check=False) != []


def check(node: Node, server: str, *options: str, zone: str = f"{MESH}.smeg") -> None:
    """Check that a resolver on the node's host knows all names of the mesh."""
    members = node.members(MESH)
    for name, row in members.items():
        assert dig(node, server, *options, "AAAA", f"{name}.{zone}") == [row["address"]]
        expected = f"{'web' if name == 'n3' else name}.{zone}."
        assert dig(node, server, *options, "-x", row["address"]) == [expected]
        assert dig(node, server, *options, "-x", row["ipv4"]) == [expected]
    assert dig(node, server, *options, "AAAA", f"web.{zone}") == [members["n3"]["address"]]
    assert dig(node, server, *options, "SRV", f"_http._tcp.web.{zone}") == [f"0 0 8080 web.{zone}."]
    assert dig(node, server, *options, "TXT", f"_http._tcp.web.{zone}") == ['"path=/"']
    assert dig(node, server, *options, "AAAA", f"nobody.{zone}") == []
    whole = node.host.run(["dig", f"@{server}", *options, "AAAA", f"nobody.{zone}"]).stdout
    assert "status: NXDOMAIN" in whole


def example(heading: str, node: Node) -> str:
    """The configuration file below this heading of the page, for the mesh of this node."""
    (text,) = re.findall(rf"^## {heading}$.*?^ *```ini$(.*?)^ *```$", PAGE, re.MULTILINE | re.DOTALL)
    for shown, zone in zip(EXAMPLES, reverse_zones(node), strict=True):
        text = text.replace(shown, zone)
    return dedent(text)


def reverse_zones(node: Node) -> list[str]:
    return [zone for zone in node.call("status")["names"]["zones"] if zone.endswith(".arpa")]


@contextmanager
def resolver(node: Node, program: str, text: str, *argv: str) -> Iterator[None]:
    """Run a resolver that answers on 127.0.0.1 of the node's host until the block ends."""
    if shutil.which(program) is None:
        pytest.skip(f"there is no {program} here")
    (node.host.folder / f"{program}.conf").write_text(text)
    process = node.host.start([program, *argv])
    try:
        wait_for(f"{program} answers", lambda: asks(node, "127.0.0.1"), 20)
        yield
    finally:
        process.kill9()


def test_the_daemon_itself_answers_for_all(nodes: list[Node]) -> None:
    for node in (nodes[0], nodes[2]):
        check(node, "::1", "-p", "51753")


def test_the_reverse_zone_is_left_to_a_network_that_clashes_with_the_mesh(nodes: list[Node]) -> None:
    node, route = nodes[0], ("172.20.200.0/24", "dev", "eth0")
    node.host.run(["ip", "route", "add", *route])
    wait_for("only the zone for IPv6 is left", lambda: len(reverse_zones(node)) == 1, 20)
    assert "status: REFUSED" in node.host.run(["dig", "@::1", "-p", "51753", "-x", "172.20.200.1"]).stdout
    node.host.run(["ip", "route", "delete", *route])
    wait_for("the zone for IPv4 is back", lambda: len(reverse_zones(node)) == 2, 20)


def test_dnsmasq_asks_it(nodes: list[Node]) -> None:
    node = nodes[0]
    own = "no-resolv\nlisten-address=127.0.0.1\nbind-interfaces\nno-hosts\nuser=root\ngroup=root\n"
    text = example("dnsmasq", node) + own
    with resolver(node, "dnsmasq", text, *DNSMASQ):
        check(node, "127.0.0.1")


def test_dnsmasq_answers_others_at_the_address_of_a_member(nodes: list[Node]) -> None:
    peer, phone = nodes[0], nodes[1]
    text = f"listen-address={peer.address(MESH)}\nbind-dynamic\nno-hosts\n{example('dnsmasq', peer)}"
    with resolver(peer, "dnsmasq", f"{text}listen-address=127.0.0.1\nno-resolv\nuser=root\n", *DNSMASQ):
        assert dig(phone, peer.address(MESH), "AAAA", f"web.{MESH}.smeg") == [nodes[2].address(MESH)]


def test_unbound_asks_it(nodes: list[Node]) -> None:
    node = nodes[0]
    own = 'server:\n  interface: 127.0.0.1\n  username: ""\n  chroot: ""\n  directory: "/run/home"\n  pidfile: ""\n'
    with resolver(node, "unbound", own + example("unbound", node), "-d", "-c", "unbound.conf"):
        check(node, "127.0.0.1")


def test_resolved_is_told_to_ask_it_for_the_names_of_its_meshes_and_no_others(nodes: list[Node]) -> None:
    if RESOLVED is None or os.geteuid() != 0:
        pytest.skip("there is no systemd-resolved here, or this is not root, which it needs")
    node, zone = nodes[1], f"{MESH}.internal"

    def claimed() -> set[str]:
        """The domains for which resolved asks the daemon, without the reverse zones and the domains of mesh ids."""
        words = node.host.run(["resolvectl", "domain"]).stdout.split()
        return {word for word in words if word.endswith("internal") and not word[1:].startswith(tuple(ids()))}

    def ids() -> list[str]:
        return [row["id"] for row in node.call("list-meshes")["meshes"]]

    usual = {f"~{zone}", "_short.internal"}
    first = start_resolved(node.host)
    wait_for("it is told, though it came later than the daemon", lambda: claimed() == usual, 20)
    first.kill9()
    node.host.run(["sh", "-c", "rm -f /run/systemd/resolve/netif/*"])
    run_resolved(node.host)
    wait_for("it is told again", lambda: claimed() == usual, 20)
    wait_for("it asks", lambda: asks(node, "127.0.0.53", zone), 20)
    check(node, "127.0.0.53", zone=zone)
    assert node.call("status")["problems"] == []
    assert {row["state"] for row in node.ask("doctor")["checks"] if row["check"] == "dns"} == {"good"}
    assert "[::1]:51753" in node.host.run(["resolvectl", "status"]).stdout
    web, query = node.members(MESH)["n3"]["address"], ["resolvectl", "query", "web"]
    wait_for("it completes short names", lambda: web in node.host.run(query, check=False).stdout, 20)
    nodes[0].call("add-name", mesh=MESH, name="wiki", target="n3")
    listed = lambda: [row["state"] for row in node.call("list-names", mesh=MESH)["names"]]  # noqa: E731
    wait_for("the daemon has checked that resolved asks it", lambda: listed() == ["active"], 20)
    assert web in node.host.run(["getent", "hosts", f"wiki.{zone}"]).stdout
    keep_short_names_of_others(node)
    node.call("new-mesh", name="other")
    wait_for("it is told of a new mesh", lambda: claimed() == {*usual, "~other.internal"}, 20)
    wait_for("it asks for its names", lambda: dig(node, "127.0.0.53", "AAAA", "n2.other.internal") != [], 20)
    node.call("leave-mesh", mesh="other")
    wait_for("it is told of its end", lambda: claimed() == usual, 20)


def keep_short_names_of_others(node: Node) -> None:
    """The resolver gets the DNS server and the search domain of a company, which has a host with the same name as a
    member. This short name must lead to the company's host."""
    host, member = node.host, node.members(MESH)["n1"]["address"]
    company = "no-resolv\nno-hosts\nuser=root\nbind-interfaces\nlisten-address=127.0.0.77\nlocal=/#/\n"
    (host.folder / "dnsmasq.conf").write_text(f"{company}address=/n3.example.com/192.0.2.3\n")
    host.start(["dnsmasq", *DNSMASQ])
    host.run(["resolvectl", "dns", "eth0", "127.0.0.77"])
    host.run(["resolvectl", "domain", "eth0", "example.com"])

    def leads(name: str) -> str:
        return host.run(["getent", "ahosts", name], check=False).stdout.partition(" ")[0]

    wait_for("its names are known", lambda: [leads("n3"), leads("n1")] == ["192.0.2.3", member], 20)


def test_up_leaves_the_hosts_file_alone_where_resolved_is_asked(world: World) -> None:
    if RESOLVED is None or os.geteuid() != 0:
        pytest.skip("there is no systemd-resolved here, or this is not root, which it needs")
    host = fresh(world, "plain")
    start_resolved(host)
    # This tells `up` that there is no systemd here that could start services.
    host.run(["rmdir", "/run/systemd/system"])
    before = host.run(["cat", "/etc/hosts"]).stdout
    host.run(["smeg-cli", "up"], timeout=90 * PATIENCE)
    found = host.run(["smeg-cli", "--json", "members"]).stdout
    address = json.loads(found)["members"][0]["address"]

    def leads() -> str:
        return host.run(["getent", "ahosts", f"plain.{MESH}.smeg"], check=False).stdout.partition(" ")[0]

    wait_for("its name leads to it", lambda: leads() == address, 20)
    assert host.run(["cat", "/etc/hosts"]).stdout == before


@pytest.mark.slow
def test_a_server_on_a_mesh_address_answers_members_and_nobody_else(world: World, nodes: list[Node]) -> None:
    node, member = nodes[2], nodes[0]
    address = node.address(MESH)
    configuration = node.host.folder / "node.yaml"
    configuration.write_text(configuration.read_text().replace('"::1"', f'["::1", "{address}"]'))
    node.stop(signal.SIGTERM)
    node.start()
    port = ["-p", "51753"]
    asked = [*port, "AAAA", f"web.{MESH}.smeg"]
    # The DNS server can listen there only when the interface has the address. That is after the daemon is ready.
    wait_for("members are answered", lambda: len(dig(member, address, *asked, check=False)) == 1, 30)
    stranger = world.host("stranger")
    stranger.run(["ip", "-6", "route", "add", f"{address}/128", "via", str(node.host.address(6))])
    for how in ("+notcp", "+tcp"):
        question = ["dig", f"@{address}", how, "+time=1", "+tries=1", *asked]
        assert stranger.run(question, check=False).returncode != 0
        # nftables has dropped that query. It lets this host's own queries pass, so the server has to refuse them.
        assert node.host.run([*question, "-b", str(node.host.address(6))], check=False).returncode != 0
    assert len(dig(node, address, "-b", address, *asked)) == 1
