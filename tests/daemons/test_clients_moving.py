"""Simulated clients and their relays. `scenarios/library/peer-of-a-client-dies.yaml` shows what happens when a relay
dies."""

import pytest

from actors.wireguard_device.actor import WireGuardDeviceActor
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.errors import LocalError

PEERS = 5


def relay_of(client: Host, seen_by: Host) -> str:
    """The name of the client's relay, according to `seen_by`. It is empty while none is known."""
    rows = {row["name"]: row for row in seen_by.dashboard.members("demo")["members"]}
    via = rows[client.name].get("via")
    return str(via[0]["name"]) if via else ""


@pytest.mark.slow
def test_a_client_uses_its_spare_relay_while_the_daemon_of_its_relay_is_down_and_returns_at_once() -> None:
    world = World(7, PEERS + 4, heartbeat_interval=1.0)
    world.runtime.tracing = False
    for number, host in enumerate(world.hosts):
        host.start(role="peer" if number < PEERS else "client")
    world.run(1.0)
    world.form()
    client = world.hosts[PEERS]
    assert world.run(30.0, lambda: "" != relay_of(client, client) == relay_of(client, world.hosts[0]))
    world.run(20.0)
    relay = next(host for host in world.hosts if host.name == relay_of(client, client))
    others = [host for host in world.hosts if host is not relay]
    relay.kill()
    assert world.run(10.0, lambda: all(host.members("demo")[relay.name] == "daemon-down" for host in others))
    (spare,) = {relay_of(client, host) for host in others}
    assert spare not in ("", relay.name), "a daemon that is down passes on no handshakes"
    relay.start()
    assert world.run(30.0, lambda: all(set(host.members("demo").values()) == {"alive"} for host in others))
    assert {relay_of(client, host) for host in others} == {relay.name}


def test_a_client_wakes_its_tunnels_once_and_soon_when_the_heartbeats_of_its_peer_stop(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    handled, handle = [], WireGuardDeviceActor.handle

    def recording(actor: WireGuardDeviceActor, message: object, now: float) -> object:
        handled.append(type(message))
        return handle(actor, message, now)

    monkeypatch.setattr(WireGuardDeviceActor, "handle", recording)
    world = World(3, 2)
    peer, client = world.hosts
    peer.start(role="peer")
    client.start(role="client")
    world.run(1.0)
    world.form()
    world.run(20.0)
    handled.clear()
    world.run(10.0)
    assert m.PeerHeartbeatMissed not in handled
    peer.stall(10.0)
    assert world.run(1.3, lambda: m.PeerHeartbeatMissed in handled)
    world.run(5.0)
    assert handled.count(m.PeerHeartbeatMissed) == 1


def test_a_client_cannot_make_a_mesh() -> None:
    world = World(3, 1)
    (host,) = world.hosts
    host.start(role="client")
    world.run(1.0)
    with pytest.raises(LocalError) as refused:
        host.ask("new-mesh", name="demo")
    assert refused.value.problem.code == "client-founds"
    assert "peer" in refused.value.problem.hint
