"""Paths in the simulated world, in situations where the WireGuard device actor and the Paths actor have to work
together."""

from itertools import permutations

import pytest

from actors.paths.message_router import MessageRouter
from actors.paths.path_messages import Kind
from scenarios.planned_runs import Run
from scenarios.run import play
from scenarios.runner.testbed import ResolvedAction
from scenarios.script.actions import NatRebind
from scenarios.script.files import library
from scenarios.script.reading import read
from scenarios.script.selectors import Everyone
from scenarios.simulated.underlay import UDP_TEST_PORT
from scenarios.simulated.wireguard import Tunnel
from smeg.paths.relays import Relays
from smeg.util.replacing import replace
from tests.helpers.variations import long_cases
from tests.paths.random_networks import started_stage
from tests.paths.talking import STEP, talk
from tests.paths.without_net_raw import decrypt_on

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("seed", "talked_for"),
    [
        (0, 0.0),
        (3, 0.6),  # The new relay becomes the standby of another relay's client.
        (9, 0.6),  # A peer becomes the standby while it probes a direct path.
        (15, 0.6),  # Only one end has switched to a direct path.
        *long_cases((1, 0.0), (2, 0.2), (4, 1.0), (5, 5.0)),
    ],
)
def test_a_client_is_reached_a_second_after_the_death_of_its_relay_is_known(seed: int, talked_for: float) -> None:
    """`talked_for`: seconds from the first packets until the death. With 0, the first handshakes are lost."""
    stage = started_stage({"open": 5, "home": 2, "phone": 2}, seed)
    relay = stage.relay("phone-1")
    living = [host for host in stage.hosts if host != relay]
    # Odd seeds have packets in one direction only. So the client learns nothing from its own packets.
    pairs = [(host, "phone-1") for host in living if host != "phone-1"]
    pairs += [] if seed % 2 else [(client, host) for host, client in pairs]
    if talked_for:
        talk(stage, pairs, talked_for)
    stage.hosts[relay].lose_power()
    died_at = stage.now
    while not all(relay in stage.daemon_view(host, "demo").silent for host in living):
        assert stage.now < died_at + 5.0
        talk(stage, pairs, STEP)
    assert talk(stage, pairs, 1.0) == []
    # A relay would take that port for the client's endpoint, and drop what comes from the right one.
    assert UDP_TEST_PORT not in {port for _, port, _ in stage.internet.sites["phone-1"].nat.ports}


@pytest.mark.parametrize(
    ("blocked", "towards", "sender"),
    [
        ("relay", "everybody", "relay"),
        ("relay", "everybody", "third"),
        ("relay", "client", "relay"),
        ("relay", "client", "third"),
        ("standby", "client", "standby"),
    ],
)
def test_an_idle_client_is_reached_again_when_one_of_its_relays_loses_udp(
    blocked: str, towards: str, sender: str
) -> None:
    stage = started_stage({"open": 4, "home": 1}, seed=1)
    client = stage.hosts["home-1"]
    (members,) = (view.members for view in client.mesh_views.values())
    relays = Relays(members, frozenset()).of(members[client.key])
    names = {host.key: name for name, host in stage.hosts.items()}
    hosts = {"relay": names[relays.relay], "standby": names[relays.standby], "client": "home-1"}
    hosts["third"] = min(stage.hosts.keys() - hosts.values())
    others = stage.hosts.keys() - {hosts[blocked]} if towards == "everybody" else [hosts[towards]]
    stage.internet.blocked |= {frozenset((hosts[blocked], other)) for other in others}
    pairs = [(hosts[sender], "home-1")]
    assert talk(stage, pairs, 0.0) == pairs
    assert talk(stage, pairs, 12.0) == []


@pytest.mark.parametrize("seed", range(3))
def test_a_client_is_reached_five_seconds_after_its_nat_has_got_another_address(seed: int) -> None:
    stage = started_stage({"open": 2, "home": 2}, seed)
    pairs = [(stage.relay("home-1"), "home-1"), ("home-2", "home-1")]
    assert talk(stage, pairs, 5.0) == []
    stage.do(ResolvedAction(NatRebind(Everyone()), ("home-1",)))
    assert talk(stage, pairs, 0.0) == pairs
    assert talk(stage, pairs, 5.0) == []


def test_neighbours_lose_no_packet_while_their_only_peer_is_gone() -> None:
    stage = started_stage({"open": 1, "office": 3}, seed=0)
    pairs = [("office-1", "office-2")]
    talk(stage, pairs, 5.0)
    assert stage.path(*pairs[0]) == "direct"
    for switch in (stage.hosts["open-1"].lose_power, stage.hosts["open-1"].start_daemon):
        switch()
        assert [step for step in range(150) if talk(stage, pairs, STEP)] == []


@pytest.mark.parametrize("seed", range(4))
def test_a_peer_with_only_ipv6_reaches_a_new_client_with_only_ipv4_without_a_timeout(seed: int) -> None:
    """With two peers, the one with IPv6 is chosen as the client's relay or as its standby."""
    stage = started_stage({"open": 1, "new": 1, "home": 1}, seed)
    stage.hosts["home-1"].lose_power()
    stage.hosts["new-1"].lose_power()
    stage.hosts["new-1"].start_daemon()
    stage.run(0.1)
    stage.hosts["home-1"].start_daemon()
    stage.run(1.5)
    assert talk(stage, [("new-1", "home-1")], 0.0) == []


def test_a_failed_direct_path_causes_no_test_of_udp_from_another_port() -> None:
    """Otherwise the relay would send its packets to that port until a packet came from the right one again."""
    stage = started_stage({"open": 1, "phone": 1, "walled": 1}, seed=0)
    pairs = list(permutations(stage.hosts, 2))
    for _ in range(60):
        stage.run(1.0)
        stage.ping_pairs(pairs)
    phone, walled = stage.internet.sites["phone-1"], stage.internet.sites["walled-1"]
    assert stage.path("phone-1", "walled-1") == "relay"
    tried = {to.host for _, to in walled.firewall.last_packet_at}
    assert phone.nat.outside in tried, "there was an attempt"
    assert UDP_TEST_PORT not in {port for port, _ in walled.firewall.last_packet_at}
    assert UDP_TEST_PORT not in {port for _, port, _ in phone.nat.ports}


@pytest.mark.long
def test_two_peers_end_on_their_direct_path_although_a_packet_comes_between_their_moves() -> None:
    """WireGuard answers to where the last packet came from, so a late packet can draw a tunnel back to its relay. With
    this size and seed, the packet comes in the 80 ms between the moves of the two ends."""
    script, _ = read(next(path for path in library() if path.stem == "peers-lose-each-other"))
    done, _ = play(Run(script, nodes=20, seed=1, world="simulated"), quiet=True)
    assert [verdict.what for verdict in done.verdicts if not verdict.held] == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_a_handshake_through_the_relay_makes_no_peer_ask_to_leave_the_detour(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The path stays cut. If both ends made this mistake at once, they would return to it."""
    script, _ = read(next(path for path in library() if path.stem == "peers-lose-each-other"))
    without_heal = replace(script, timeline=script.timeline[:-1], expect=(), lasts=10.0)
    kinds, new_message = set(), MessageRouter.new_message
    monkeypatch.setattr(
        MessageRouter, "new_message", lambda self, kind, *rest: kinds.add(kind) or new_message(self, kind, *rest)
    )
    play(Run(without_heal, nodes=5, seed=seed, world="simulated"), quiet=True)
    assert Kind.RELAY in kinds
    assert Kind.DIRECT not in kinds


@pytest.mark.slow
def test_peers_leave_a_detour_whose_relay_decrypts(monkeypatch: pytest.MonkeyPatch) -> None:
    """No probe proves the direct path here, but a handshake of the tunnel beside the detour."""
    decrypt_on(monkeypatch)
    script, _ = read(next(path for path in library() if path.stem == "peers-lose-each-other"))
    done, _ = play(Run(script, nodes=5, seed=1, world="simulated"), quiet=True)
    assert [verdict.what for verdict in done.verdicts if not verdict.held] == []


@pytest.mark.parametrize("seed", range(6))
def test_a_decrypted_client_gets_a_direct_path_to_a_standby_relay_that_has_lost_their_session(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The client does not notice the loss, because the tunnel carries only keepalives. The end with the lower key has
    to see a handshake, and the seeds give that key to either end."""
    decrypt_on(monkeypatch)
    stage = started_stage({"open": 2, "walled": 1}, seed)
    stage.run(5.0)
    (standby,) = {"open-1", "open-2"} - {stage.relay("walled-1")}
    (client,) = stage.tunnels.devices["walled-1"].values()
    (interface,) = stage.tunnels.devices[standby].values()
    interface.tunnels[client.key] = Tunnel()
    pairs = [("walled-1", standby), (standby, "walled-1")]
    assert talk(stage, pairs, 3.0) == []
    assert [stage.path(*pair) for pair in pairs] == ["direct", "direct"]
