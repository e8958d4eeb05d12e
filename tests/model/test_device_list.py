"""Devices without a daemon: which peers can admit them, what a peer cannot claim, and that all members reach them."""

import io
import os
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actors.mesh.devices.device_commands import with_device, without_device
from actors.mesh.mesh_creation import create_mesh
from scenarios.real.hosts import World
from smeg.client.wg_quick import single_peer_config
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey, Secret, from_wireguard_text, wireguard_text, x25519_public
from smeg.documents.records import Route
from smeg.edges.disk.mesh_description import encode, parse
from smeg.errors import LocalError
from smeg.model.devices.device_list import (
    LABEL,
    LIFETIME,
    MAX_DEVICES_PER_PEER,
    MAX_LISTED,
    Device,
    body,
    read_devices,
    still_valid,
)
from smeg.util.replacing import replace
from tests.helpers.builders import QUICK, WALL
from tests.helpers.canned_daemon import CannedDaemon, canned_daemon
from tests.helpers.loopback import daemon_factory, form_mesh
from tests.helpers.mesh_facts import facts_changed, facts_of
from tests.helpers.nodes import Node, wait_for
from tests.helpers.nodes import form_mesh as form_real_mesh
from tests.helpers.typed import typed
from tests.routing_table.routed_meshes import PLAIN, Daemon, Meshes, annex

PHONE = Device("phone", b"\1" * 32, WALL + 100)
LAPTOP = Device("laptop", b"\2" * 32, WALL + 200)

names = st.from_regex(r"[a-z0-9]([a-z0-9-]{0,8}[a-z0-9])?", fullmatch=True)
clients = st.builds(Device, names, st.binary(min_size=32, max_size=32).filter(any), st.integers(0, 2**40))
lists = st.lists(clients, max_size=8, unique_by=(lambda each: each.name, lambda each: each.wireguard)).map(tuple)


@QUICK
@given(lists)
def test_devices_are_read_as_they_were_written(published: tuple[Device, ...]) -> None:
    assert read_devices([client.fields() for client in published]) == published
    world = Meshes("a")
    peer = world.add("peer", "a")
    mesh = world["a"].id
    found = facts_of(mesh, world.members(mesh), {peer.key: labelled(mesh, peer.key, body(published))}).devices
    assert {client for _, client in found.values()} == set(still_valid(published, WALL))
    assert all(overlay_address(mesh, client.wireguard) == address for address, (_, client) in found.items())


@QUICK
@given(st.binary(max_size=200))
def test_a_malformed_annex_admits_no_device(published: bytes) -> None:
    world = Meshes("a")
    peer = world.add("peer", "a")
    mesh = world["a"].id
    assert facts_of(mesh, world.members(mesh), {peer.key: labelled(mesh, peer.key, published)}).devices == {}


def labelled(mesh: str, node: NodeKey, published: bytes) -> dict[str, Annex]:
    return {LABEL: annex(mesh, node, LABEL, published)}


@pytest.mark.parametrize(
    "wrong",
    [
        {"name": "-a"}, {"name": "A"}, {"name": ""}, {"name": "a" * 64}, {"wireguard": ""}, {"wireguard": "AAAA"},
        {"wireguard": wireguard_text(bytes(32))}, {"expires": -1}, {"expires": 2**41}, {"expires": "1"},
        {"expires": True}, {"name": None},
    ],
)  # fmt: skip
def test_a_client_that_cannot_be_is_refused_and_all_with_it(wrong: Mapping[str, object]) -> None:
    with pytest.raises(ValueError, match=r"\w"):
        read_devices([LAPTOP.fields(), {**PHONE.fields(), **wrong}])


def test_no_two_have_one_name_or_key_and_there_are_not_too_many() -> None:
    for other in (replace(LAPTOP, name="phone"), replace(LAPTOP, wireguard=PHONE.wireguard)):
        with pytest.raises(ValueError, match="one name or one key"):
            read_devices([PHONE.fields(), other.fields()])
    many = [Device(f"c{n}", n.to_bytes(32, "big"), 1).fields() for n in range(1, MAX_LISTED + 2)]
    assert len(read_devices(many[:-1])) == MAX_LISTED
    with pytest.raises(ValueError, match="at most"):
        read_devices(many)


# Valid claims.


def valid_clients(world: Meshes, published: Mapping[str, tuple[Device, ...]], wall: int = WALL) -> dict[str, str]:
    """The peer of each valid client, by the client's name."""
    mesh = world["a"].id
    keys = {label: daemon.key for label, daemon in world.daemons.items()}
    annexes = {keys[label]: labelled(mesh, keys[label], body(them)) for label, them in published.items()}
    found = facts_of(mesh, world.members(mesh), annexes, wall=wall).devices
    return {client.name: next(label for label in keys if keys[label] == via) for via, client in found.values()}


def test_a_peer_cannot_claim_the_address_of_a_member() -> None:
    world = Meshes("a")
    world.add("liar", "a")
    victim = world.add("victim", "a")
    key = victim.credentials[world["a"].id].wireguard_key
    assert valid_clients(world, {"liar": (PHONE, Device("victim", key, WALL + 100))}) == {"phone": "liar"}


def test_of_two_peers_that_name_one_key_the_lower_counts_and_nobody_else_counts_at_all() -> None:
    world = Meshes("a", "b")
    lower, _ = sorted((world.add("one", "a"), world.add("two", "a")), key=lambda daemon: daemon.key)
    world.add("stranger", "b")
    published = {"one": (PHONE,), "two": (replace(PHONE, name="again"),), "stranger": (LAPTOP,)}
    (name,) = valid_clients(world, published)
    assert valid_clients(world, published)[name] == lower.label
    assert valid_clients(world, {"stranger": (LAPTOP,)}) == {}


def test_a_device_expires() -> None:
    world = Meshes("a")
    world.add("peer", "a")
    published = {"peer": (PHONE, LAPTOP)}
    assert valid_clients(world, published, WALL + 99) == {"phone": "peer", "laptop": "peer"}
    assert valid_clients(world, published, WALL + 100) == {"laptop": "peer"}
    assert valid_clients(world, published, WALL + 200) == {}


def test_other_members_route_through_the_peer_while_it_lists_the_client() -> None:
    world = Meshes("a")
    peer, other = world.add("peer", "a", PLAIN), world.add("other", "a", PLAIN)
    mesh = world["a"]
    world.wait()

    def routes(daemon: Daemon, *published: Device) -> list[Route]:
        annexes = {peer.key: labelled(mesh.id, peer.key, body(published))}
        daemon.table.handle(facts_changed(mesh.id, world.members(mesh.id), annexes), world.now)
        return [route for message in daemon.table.settle(world.now) for route in getattr(message, "routes", ())]

    address = host_prefix(overlay_address(mesh.id, PHONE.wireguard))
    assert routes(other, PHONE) == [Route(address, peer.key, True)]
    assert routes(other) == []
    assert routes(peer, PHONE) == []


# Requests of a user.


def added(clients: tuple[Device, ...], name: str, expires: int = LIFETIME) -> tuple[Device, ...]:
    return with_device(clients, name, wireguard_text(name.encode().ljust(32, b"x")), WALL, WALL + expires)


def test_they_come_and_go_by_name() -> None:
    both = added(added((), "phone"), "laptop", expires=60)
    assert [(each.name, each.expires) for each in both] == [("phone", WALL + LIFETIME), ("laptop", WALL + 60)]
    assert [each.name for each in without_device(both, "phone")] == ["laptop"]


def test_expired_devices_do_not_count_towards_the_limit() -> None:
    full: tuple[Device, ...] = ()
    for number in range(MAX_DEVICES_PER_PEER):
        full = added(full, f"c{number}", expires=10)
    with pytest.raises(LocalError) as caught:
        added(full, "more")
    assert caught.value.problem.code == "too-many-static"
    expired = tuple(replace(client, expires=WALL) for client in full)
    assert len(added(expired, "more")) == 1


@pytest.mark.parametrize(
    ("change", "code", "words"),
    [
        (lambda: with_device((), "phone", "", WALL, WALL + 1), "bad-argument", "cannot add"),
        (lambda: added((), "ph one"), "bad-argument", "did you mean ph-one?"),
        (lambda: added((PHONE,), "phone"), "name-taken", "already has"),
        (lambda: without_device((PHONE,), "nobody"), "unknown-static", "nobody"),
    ],
)
def test_an_impossible_change_is_refused_with_a_code_and_a_hint(
    change: Callable[[], object], code: str, words: str
) -> None:
    with pytest.raises(LocalError) as caught:
        change()
    assert caught.value.problem.code == code
    assert caught.value.problem.hint
    assert words in caught.value.problem.message


def test_the_hint_for_an_invalid_device_names_what_to_change() -> None:
    for name, key, hint in (("ph one", b"x" * 32, "another name"), ("phone", bytes(32), "another key")):
        with pytest.raises(LocalError) as caught:
            with_device((), name, wireguard_text(key), WALL, WALL + 1)
        assert hint in caught.value.problem.hint


# Whole daemons.


@pytest.mark.long
def test_export_lets_a_device_in_and_delete_takes_it_out(tmp_path: Path) -> None:
    with daemon_factory() as make:
        one, two = make(tmp_path / "one"), make(tmp_path / "two")
        for node in (one, two):
            node.start()
        form_mesh("home", one, two)
        file = tmp_path / "phone.conf"
        done = one.does("export", "home", "--static", "phone", "--output", str(file))
        assert file.stat().st_mode & 0o777 == 0o600
        text = file.read_text()
        key = next(line for line in text.splitlines() if line.startswith("PrivateKey")).partition(" = ")[2]
        assert f"Address = {done['address']}/128" in text
        assert f"PublicKey = {one.ask('plan', mesh='home')['public_key']}" in text

        def seen() -> list[str]:
            return [row["address"] for row in two.ask("members", mesh="home").get("statics", [])]

        wait_for("the other knows of it", lambda: seen() == [done["address"]], 20)
        plan = {row["name"]: row for row in two.ask("plan", mesh="home")["peers"]}
        wait_for(
            "it goes there through the peer",
            lambda: f"{done['address']}/128" in str(two.ask("plan", mesh="home")["peers"]),
            20,
        )
        assert set(plan) == {"one"}
        why = two.ask("why", destination=done["address"])
        assert [(step["from"], step["to"]) for step in why["steps"]] == [("here", "one"), ("one", done["address"])]
        own = one.ask("why", destination=done["address"])
        assert [(step["from"], step["to"]) for step in own["steps"]] == [("here", done["address"])]
        nobody = two.ask("why", destination=done["address"][:-1] + ("1" if done["address"][-1] != "1" else "2"))
        assert nobody["reached"] is False
        # The private key is only in this file.
        assert key not in one.log() + two.log() + str(one.ask("status")) + str(one.ask("members", mesh="home"))
        assert not [path for path in one.state.rglob("*") if path.is_file() and key.encode() in path.read_bytes()]
        assert one.refuses("export", "home", "--static", "phone", "--output", str(tmp_path / "b")).code == "name-taken"
        assert not (tmp_path / "b").exists()
        assert one.stop() == 0
        one.start()
        wait_for("it is still let in", lambda: seen() == [done["address"]], 20)
        wait_for("its peer works", lambda: one.meshes()["home"]["state"] == "active", 20)
        one.does("delete-static", "home", "phone")
        wait_for("nobody knows of it", lambda: seen() == [], 20)


def test_they_are_kept_with_the_mesh() -> None:
    identity, curve, wireguard = (Secret(bytes([number]) * 32) for number in (1, 2, 3))
    stored = create_mesh("home", identity, curve, wireguard, "smeg-home", 1, os.urandom, WALL)
    assert parse(encode(stored), stored.id).devices() == ()
    kept = replace(stored, devices=(PHONE, LAPTOP))
    assert parse(encode(kept), stored.id).devices() == (PHONE, LAPTOP)


def test_a_code_holds_the_whole_file() -> None:
    segno = pytest.importorskip("segno")
    plan = {"mesh": {"name": "m" * 63}, "mtu": 1420, "public_key": wireguard_text(b"\2" * 32), "routes": ["fd00::/64"]}
    peer = {"name": "n" * 63, "address": "fd00::1", "prefix": "fd00::/64", "endpoints": ["[2001:db8::1]:51820"]}
    key = Secret(b"\3" * 32)
    text = single_peer_config(peer, plan, wireguard_text(key.reveal()))
    assert wireguard_text(x25519_public(key)) not in text
    code = segno.make(text, error="l", micro=False)
    out = io.StringIO()
    code.terminal(out, compact=True)
    assert len(out.getvalue().splitlines()) < 60
    assert b64encode(key.reveal()).decode() in text


PLAN = {"mesh": {"name": "home", "id": "abc"}, "mtu": 1420, "public_key": wireguard_text(b"\2" * 32),
        "routes": ["fd00::/64", "fd01::/64"]}  # fmt: skip
ADDED = {"name": "phone", "address": "fd00::9", "prefix": "fd00::/64", "expires": 1, "endpoints": ["192.0.2.1:51820"]}


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[CannedDaemon]:
    with canned_daemon(tmp_path / "run" / "control.sock") as made:
        made.answers |= {"plan": PLAN, "add-static": ADDED, "delete-static": {"name": "phone", "warnings": []}}
        yield made


def test_the_code_on_the_terminal_is_of_the_file_and_nothing_else_is_shown(daemon: CannedDaemon) -> None:
    shown = typed(daemon, "export", "home", "--static", "Phone", "--qr")
    assert shown.exit_code == 0
    assert "\u2588" in shown.stdout or "\u2580" in shown.stdout
    assert "PrivateKey" not in shown.output
    asked = daemon.last()
    assert asked["name"] == "phone"
    assert len(from_wireguard_text(asked["wireguard"])) == 32


def test_through_a_pipe_goes_the_whole_file(daemon: CannedDaemon) -> None:
    text = typed(daemon, "export", "home", "--static", "phone", "--expires", "12h", "--dns", "FD00::0:53").stdout
    assert "\nDNS = fd00::53, home.smeg\n" in text
    assert daemon.last()["expires"] == 12 * 3600
    fields = dict(line.split(" = ", 1) for line in text.splitlines() if " = " in line)
    assert fields["AllowedIPs"] == "fd00::/64, fd01::/64"
    assert fields["Endpoint"] == "192.0.2.1:51820"
    # The public key that the daemon was told belongs to the private key in the file.
    key = Secret(from_wireguard_text(fields["PrivateKey"]))
    assert wireguard_text(x25519_public(key)) == daemon.last()["wireguard"]


def test_export_refuses_the_options_of_a_device_without_one(daemon: CannedDaemon) -> None:
    assert typed(daemon, "export", "home", "--qr").exit_code == 2
    assert typed(daemon, "export", "home", "--expires", "1d").exit_code == 2
    assert typed(daemon, "delete-static", "home", "phone").exit_code == 0


# Real WireGuard, and a device that has nothing else.


@pytest.mark.slow
def test_a_device_with_nothing_but_the_file_reaches_all_and_is_reached(world: World) -> None:
    backend = world.wireguard()
    # Before Linux 6.17, a peer forwards for its device only with this setting.
    peers = [Node(world.host(f"s{number}"), backend, forwarding="host") for number in (1, 2)]
    client = Node(world.host("s3"), backend, role="client", publicEndpoint=[])
    for node in (*peers, client):
        node.start()
    form_real_mesh([*peers, client], "paris")
    nodes = [*peers, client]
    wait_for("all know all", lambda: all(len(node.members("paris")) == 3 for node in nodes), 20)

    phone = world.host("phone")
    peers[0].cli("export", "paris", "--static", "phone", "--output", "phone.conf")
    text = (peers[0].host.folder / "phone.conf").read_text()
    fields = dict(line.split(" = ", 1) for line in text.splitlines() if " = " in line)
    plain = "\n".join(line for line in text.splitlines() if not line.startswith(("Address", "MTU")))
    if backend == "kernel":
        phone.run(["ip", "link", "add", "wg0", "type", "wireguard"])
    else:
        phone.run(["wireguard-go", "wg0"])
    phone.run(["wg", "setconf", "wg0", "/dev/stdin"], input=plain + "\n")
    phone.run(["ip", "address", "add", fields["Address"], "dev", "wg0"])
    phone.run(["ip", "link", "set", "wg0", "mtu", fields["MTU"], "up"])
    for prefix in fields["AllowedIPs"].split(", "):
        phone.run(["ip", "-6", "route", "add", prefix, "dev", "wg0"])

    address = fields["Address"].partition("/")[0]
    for node in nodes:
        own = node.address("paris")
        wait_for(
            f"the phone reaches {node.name}",
            lambda own=own: phone.run(["ping", "-c1", "-W1", own], check=False).returncode == 0,  # type: ignore[misc]
            30,
        )
        wait_for(f"{node.name} reaches the phone", lambda node=node: node.pings(address), 20)  # type: ignore[misc]
    peers[0].ask("delete-static", "paris", "phone")
    wait_for("it is let in no more", lambda: not peers[1].pings(address), 30)
    assert phone.run(["ping", "-c1", "-W1", peers[0].address("paris")], check=False).returncode != 0
