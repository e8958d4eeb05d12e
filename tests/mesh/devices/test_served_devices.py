"""A peer takes its turn for a device that calls it, and all members learn when devices were connected.

The simulated hosts have no tunnels, so most tests report handshakes in place of the WireGuard device actor.
"""

from typing import Any

import pytest

from actors.membership.core import Membership
from actors.mesh.devices.served_devices import DISCONNECTED_AFTER_SECONDS, TAKEOVER_BURST, TAKEOVER_INTERVAL_SECONDS
from actors.mesh.devices.spare_peers import devices_with_spare
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.documents.keys import wireguard_text
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.devices.handshake_reports import LABEL, published_report
from smeg.model.tunnels.interface import PeerStats
from tests.daemons.simulated import core
from tests.mesh.worlds import UntracedWorld, formed_mesh, quick_mesh, refusal

KEY = b"p" * 32
PHONE = {"name": "phone", "wireguard": wireguard_text(KEY)}


def rows(host: Host) -> Any:
    return host.dashboard.members("demo", wall=host.runtime.wall())["statics"]


def presence(host: Host) -> tuple[str, int | None]:
    return rows(host)[0]["presence"], rows(host)[0]["last_seen"]


def annexes(host: Host) -> Any:
    return core(host, "membership@", Membership).store.replica.annexes


def shakes_hands(peer: Host, other: Host | None = None) -> None:
    """`other` has served the phone until now."""
    calling = {KEY: published_report(annexes(peer), other.key, KEY).epoch} if other else {}
    (actor,) = (each for each in peer.runtime.actors if each.name.startswith("mesh@"))
    actor.address.tell(m.DevicesSeen(actor.mesh, {KEY: peer.runtime.wall()}, calling))


def with_spare(world: World) -> tuple[Host, Host, Host]:
    admin, first, spare = world.hosts
    assert world.run(10.0, lambda: spare.name in first.members("demo"))
    assert first.ask("add-device", mesh="demo", spare=spare.name, **PHONE)["spare"]["name"] == spare.name
    world.run(2.0)
    return admin, first, spare


@pytest.mark.slow
def test_members_follow_within_a_second_and_the_turns_outlast_restarts() -> None:
    world = quick_mesh(1, 3)
    admin, first, spare = with_spare(world)
    for peer, other in ((spare, first), (first, spare)):
        shakes_hands(peer, other)
        assert world.run(1.0, lambda peer=peer: rows(admin)[0]["via"] == peer.name)  # type: ignore[misc]
        world.run(1.0)
    first.crash()
    for calls in (True, False):
        spare.crash()
        spare.start()
        world.run(10.0)
        if calls:
            shakes_hands(spare, first)
            world.run(1.0)
        assert (rows(admin)[0]["via"], rows(admin)[0]["connected"]) == (spare.name, True)
    first.start()
    world.run(10.0)
    assert [(row["via"], row["first_peer"]) for row in rows(first)] == [(spare.name, first.name)]
    admin.ask("evict", mesh="demo", node=spare.name)
    world.run(5.0)
    assert [(row["via"], row["spare"]) for row in rows(admin)] == [(first.name, None)]


@pytest.mark.slow
def test_a_device_that_calls_both_peers_all_the_time_causes_few_turns() -> None:
    world = formed_mesh(3)
    admin, first, spare = with_spare(world)
    for _ in range(100):
        for peer, other in ((spare, first), (first, spare)):
            shakes_hands(peer, other)
            world.run(0.2)
    turns = published_report(annexes(admin), first.key, KEY).epoch
    assert 2 * TAKEOVER_BURST <= turns <= 2 * (TAKEOVER_BURST + 40 / TAKEOVER_INTERVAL_SECONDS)


@pytest.mark.slow
def test_a_device_that_stays_connected_causes_no_gossip_until_it_is_gone() -> None:
    world = formed_mesh(2)
    member, peer = world.hosts
    peer.ask("add-device", mesh="demo", **PHONE)
    world.run(2.0)
    assert (rows(member)[0]["connected"], rows(member)[0]["last_connected"]) == (False, None)
    assert presence(member) == presence(peer) == ("offline", None)
    counters = set()
    for _ in range(5):
        last = peer.runtime.wall()
        shakes_hands(peer)
        world.run(120.0)
        counters.add(annexes(member)[peer.key][LABEL].counter)
    assert (len(counters), rows(member)[0]["connected"]) == (1, True)
    assert presence(member) == presence(peer) == ("online", None)
    world.run(DISCONNECTED_AFTER_SECONDS)
    peer.crash()
    peer.start()
    world.run(20.0)
    assert (rows(member)[0]["connected"], rows(member)[0]["last_connected"]) == (False, last)
    assert presence(member) == presence(peer) == ("offline", last)
    peer.ask("disable-device", mesh="demo", name="phone")
    world.run(2.0)
    assert presence(member) == presence(peer) == ("disabled", last)


@pytest.mark.slow
def test_a_connected_device_is_alive_on_every_member() -> None:
    world = formed_mesh(2)
    member, peer = world.hosts
    peer.ask("add-device", mesh="demo", **PHONE)
    world.run(2.0)
    assert (rows(member)[0]["state"], rows(peer)[0]["state"]) == ("unknown", "never-connected")
    shakes_hands(peer)
    world.run(2.0)
    assert {(rows(host)[0]["state"], rows(host)[0]["condition"]) for host in world.hosts} == {("alive", "alive")}
    world.run(DISCONNECTED_AFTER_SECONDS)
    peer.crash()
    peer.start()
    world.run(20.0)
    assert {rows(host)[0]["state"] for host in world.hosts} == {"unknown"}, "it has connected before"


@pytest.mark.slow
def test_a_connected_device_goes_offline_together_with_its_peer() -> None:
    world = formed_mesh(2)
    member, peer = world.hosts
    peer.ask("add-static", mesh="demo", **PHONE)
    world.run(2.0)
    shakes_hands(peer)
    world.run(200.0)
    peer.crash()
    crashed_at = member.runtime.wall()
    world.run(60.0)
    state, last_seen = presence(member)
    assert (state, last_seen) == ("offline", pytest.approx(crashed_at, abs=45))


@pytest.mark.slow
def test_wrong_spares_keys_and_proofs_are_refused_and_a_spare_keeps_its_key() -> None:
    world = formed_mesh(3)
    admin, first, spare = world.hosts
    assert refusal(first, "add-device", spare=first.name, **PHONE).code == "bad-spare"
    assert refusal(first, "add-device", spare="nobody", **PHONE).code == "unknown-node"
    assert refusal(first, "add-device", proof="AAAA", **PHONE).code == "bad-argument"
    with_spare(world)
    for peer in (first, admin):
        assert refusal(peer, "add-device", **{**PHONE, "name": "again"}).code == "key-taken"
    assert refusal(spare, "rotate-key").code == "has-devices"
    admin.ask("evict", mesh="demo", node=first.name)
    world.run(5.0)
    assert rows(spare) == []
    assert spare.ask("rotate-key", mesh="demo")["changed"]


def test_clients_cannot_be_spares() -> None:
    world = UntracedWorld(1, 2)
    first, client = world.hosts
    first.start()
    client.start(role="client")
    world.run(1.0)
    world.form()
    world.run(5.0)
    assert "a client" in refusal(first, "add-device", spare=client.name, **PHONE).message


def test_a_peer_learns_that_another_one_blocks_its_device() -> None:
    world = formed_mesh(2)
    rival, peer = world.hosts
    peer.ask("add-device", mesh="demo", **PHONE)
    rival.ask("add-static", mesh="demo", **PHONE)
    world.run(5.0)
    assert "device-contested" in [each["code"] for each in peer.dashboard.status(None, 0.0)["problems"]]
    rival.ask("delete-static", mesh="demo", name="phone")
    world.run(5.0)
    assert (peer.dashboard.status(None, 0.0)["problems"], len(rows(rival))) == ([], 1)


def test_no_peer_crowds_the_devices_of_another_out_of_a_spare() -> None:
    world = formed_mesh(3)
    greedy, modest, spare = world.hosts
    members = core(spare, "membership@", Membership).store.roster.members
    details = DeviceDetails(KEY, spare=spare.key, spare_wireguard=members[spare.key].certified.wireguard)
    devices = [(peer.key, Device("phone", KEY, NEVER, details, peer.key)) for peer in (greedy,) * 9 + (modest,)]
    assert [each.primary_peer for each in devices_with_spare(spare.key, members, devices)[:2]] == [
        greedy.key,
        modest.key,
    ]


def test_members_learn_of_a_handshake_that_the_interface_shows() -> None:
    world = UntracedWorld(1, 2, handshake_interval=1.0)
    world.start()
    world.form()
    member, peer = world.hosts
    peer.ask("add-static", mesh="demo", **PHONE)
    world.run(2.0)
    assert not rows(member)[0]["connected"]
    others = peer.backend.handshakes
    vars(peer.backend)["handshakes"] = lambda: {**others(), KEY: PeerStats(None, 1.0, 148, 92)}
    assert world.run(60.0, lambda: rows(member)[0]["connected"])
