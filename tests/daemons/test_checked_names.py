"""`name list` calls a name active only if `getent hosts` finds it, and otherwise `status` says why. A host that serves
DNS to its network keeps the short names of members out of its hosts file."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from scenarios.real.hosts import World
from tests.daemons.fresh import fresh
from tests.daemons.host_resolvers import DNSMASQ, sh
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.slow
MESH = "home"
ON_LOOPBACK = ("--listen-address=127.0.0.1", "--bind-interfaces")
ASKS_DAEMON = "--server=/home.smeg/::1#51753"


def started(world: World, name: str, **settings: object) -> Node:
    """The only member of a mesh, on a host that asks a DNS server on its own loopback interface."""
    need("dnsmasq")
    host = fresh(world, name)
    sh(host, "rm -f /etc/resolv.conf; echo nameserver 127.0.0.1 >/etc/resolv.conf")
    node = Node(host, world.wireguard(), **settings)
    set_sources(node, "files dns")
    start_mesh([node], MESH)
    return node


def set_sources(node: Node, sources: str) -> None:
    sh(node.host, f"echo 'hosts: {sources}' >/etc/nsswitch.conf")


@contextmanager
def dnsmasq(node: Node, *options: str) -> Iterator[None]:
    """A resolver that knows the name `ready`, and has a log."""
    log = ("--log-queries", "--log-facility=/run/home/queries")
    process = node.host.start([*DNSMASQ.split(), "--local=/#/", "--host-record=ready,192.0.2.1", *log, *options])
    try:
        wait_for("dnsmasq answers", lambda: finds(node, "ready"), 20)
        yield
    finally:
        process.kill9()


def finds(node: Node, name: str) -> bool:
    return node.host.run(["getent", "hosts", name], check=False).returncode == 0


def states(node: Node) -> dict[str, str]:
    return {row["name"]: row["state"] for row in node.call("list-names", mesh=MESH)["names"]}


def notes(node: Node, code: str = "names-not-found") -> list[str]:
    status = node.call("status")
    assert status["healthy"], status["problems"]
    return [note["message"] for note in status["notes"] if note["code"] == code]


def await_notes(node: Node, *messages: str) -> None:
    wait_for_value("the notes", lambda: notes(node), [f"this host cannot resolve {each}" for each in messages], 30)


def test_names_in_the_hosts_file(world: World) -> None:
    node = started(world, "file", hostsFile="/etc/hosts")
    with dnsmasq(node, *ON_LOOPBACK):
        for name in ("wiki", "git"):
            if "warning" not in node.cli_in_process("name", "add", name, "file").stderr:
                assert f" {name}.home.smeg {name} " in node.host.run(["cat", "/etc/hosts"]).stdout
        wait_for_value("the states", lambda: set(states(node).values()), {"active"}, 20)
        assert finds(node, "git.home.smeg")
        assert "home.smeg" not in (node.host.folder / "queries").read_text()
        set_sources(node, "dns")
        await_notes(node, "the names in home.smeg: the line `hosts` in /etc/nsswitch.conf lacks `files`")
        assert set(states(node).values()) == {"not-found"}
        assert "warning" in node.cli_in_process("name", "add", "shop", "file").stderr
        set_sources(node, "files dns")
        await_notes(node)


@pytest.mark.long
def test_each_domain_that_dnsmasq_does_not_pass_on_is_noted(world: World) -> None:
    node = started(world, "own", dnsAddress="::1", dnsResolved=False, acceptNames=["example.org"])
    for name in ("wiki", "*.lab.example.org"):
        node.call("add-name", mesh=MESH, name=name, target="own")

    def assert_states(wiki: str, lab: str) -> None:
        wait_for_value("the states", lambda: states(node), {"wiki.home.smeg": wiki, "*.lab.example.org": lab}, 30)
        assert [finds(node, "wiki.home.smeg"), finds(node, "a.lab.example.org")] == [wiki == "active", lab == "active"]

    with dnsmasq(node, *ON_LOOPBACK):
        await_notes(node, "the names in home.smeg or *.lab.example.org: its resolver does not query smeg-node")
        assert "own.home.smeg" not in (node.host.folder / "queries").read_text()
        assert not notes(node, "short-names-unserved")
        assert_states("not-found", "not-found")
    with dnsmasq(node, *ON_LOOPBACK, ASKS_DAEMON):
        await_notes(node, "*.lab.example.org: its resolver does not query smeg-node")
        assert_states("active", "not-found")
    complete = (*ON_LOOPBACK, ASKS_DAEMON, "--server=/example.org/::1#51753")
    with dnsmasq(node, *complete, "--stop-dns-rebind", "--rebind-domain-ok=/home.smeg/"):
        await_notes(node, "*.lab.example.org: its resolver queries smeg-node, but discards the answer")
        assert_states("active", "not-found")
    with dnsmasq(node, *complete):
        await_notes(node)
        assert_states("active", "active")
        assert not finds(node, "wiki")
        assert notes(node, "short-names-unserved")


@pytest.mark.long
def test_with_both_keys_only_the_names_that_need_dns_are_missed(world: World) -> None:
    node = started(world, "both", hostsFile="/etc/hosts", dnsAddress="::1", dnsResolved=False)
    for name in ("wiki", "*.web.home.smeg"):
        node.call("add-name", mesh=MESH, name=name, target="both")
    await_notes(node, "*.web.home.smeg: a lookup through its resolver got an error or no answer")
    assert states(node) == {"wiki.home.smeg": "active", "*.web.home.smeg": "not-found"}
    set_sources(node, "files")
    await_notes(node, "*.web.home.smeg: the line `hosts` in /etc/nsswitch.conf lacks `dns`")
    set_sources(node, "files dns")
    with dnsmasq(node, *ON_LOOPBACK, ASKS_DAEMON):
        await_notes(node)
        assert set(states(node).values()) == {"active"}


def test_a_host_that_serves_dns_gives_no_new_short_names(world: World) -> None:
    node = started(world, "filter", hostsFile="/etc/hosts")

    def add(name: str) -> None:
        node.call("add-name", mesh=MESH, name=name, target="filter")
        wait_for(f"{name} is in the file", lambda: finds(node, f"{name}.home.smeg"), 20)

    sh(node.host, "ip link add virbr0 up type bridge; ip address add 192.168.122.1/24 dev virbr0")
    with dnsmasq(node, *ON_LOOPBACK, "--listen-address=192.168.122.1"):
        add("before")
        wait_for("a server for this host and its virtual machines does not count", lambda: finds(node, "before"), 20)
    with dnsmasq(node):
        add("nas")
        wait_for("status says why", lambda: "ran a DNS server" in "".join(notes(node, "short-name-taken")), 20)
    node.stop(signal.SIGTERM)
    with dnsmasq(node, *ON_LOOPBACK):
        node.start()
        wait_for("the mesh is back", lambda: finds(node, "before"), 20)
        add("after")
        wait_for("new names are given again", lambda: finds(node, "after"), 20)
        assert (finds(node, "before"), finds(node, "nas")) == (True, False)
