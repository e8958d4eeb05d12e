"""Packets between simulated hosts go where WireGuard would send them: to an endpoint of the peer, or to the address
from which the peer has sent something."""

from typing import Any

import pytest

from actors.wireguard_device.actor import WireGuardDeviceActor
from scenarios.runner.results import RunResult
from scenarios.runner.run_record import Run
from scenarios.script.reading import parse
from scenarios.searching.attempt import attempt
from smeg import messages as m
from tests.scenarios.running import run_on_stage

pytestmark = pytest.mark.slow

HOSTS = "hosts: {peers: {count: rest}, clients: {count: 1, role: client, nat: yes}}\n"
KEEPALIVE = 25.0
"""Seconds between the keepalives of a daemon, unless it is configured otherwise."""


def run(text: str) -> RunResult:
    return run_on_stage(text, hosts=HOSTS)[0]


def found_after(done: RunResult, check: str = "reachable") -> float:
    """Seconds until the check held."""
    (verdict,) = (one for one in done.verdicts if one.about.startswith(f"eventually: {check}"))
    assert verdict.held, verdict.what
    return verdict.at - verdict.since


def reached(whom: str, event: str, within: str = "60 s", more: str = "") -> str:
    check = f"{{reachable: {{hosts: peers, to: {whom}}}, within: {within}, after: {event}}}"
    return f"expect: {{eventually: [{check}{more}]}}\n"


@pytest.fixture
def sleepy(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clients do not wake their tunnels."""
    right = WireGuardDeviceActor.handle

    def handle(self: WireGuardDeviceActor, message: Any, now: float) -> Any:
        return () if isinstance(message, m.LinkRestored | m.PeerHeartbeatMissed) else right(self, message, now)

    monkeypatch.setattr(WireGuardDeviceActor, "handle", handle)


@pytest.mark.parametrize("verb", ["roam", "nat-rebind"])
def test_a_client_is_lost_until_it_has_noticed_and_sends_something(verb: str) -> None:
    text = f"timeline: [{{at: 5 s, {verb}: clients}}]\n"
    lost = ", {unreachable: {hosts: peers, to: clients}, within: 0.1 s}"
    assert 1.0 < found_after(run(text + reached("clients", verb, more=lost))) < 5.0


def test_a_client_reaches_others_from_wherever_it_is() -> None:
    text = "timeline: [{at: 5 s, roam: clients}]\nexpect: {eventually: [{reachable: clients, within: 0.1 s}]}\n"
    assert found_after(run(text)) < 0.1


@pytest.mark.usefixtures("sleepy")
def test_at_the_latest_a_keepalive_shows_where_a_client_is() -> None:
    done = run("timeline: [{at: 5 s, roam: clients}]\n" + reached("clients", "roam"))
    assert 5.0 < found_after(done) <= KEEPALIVE


def test_a_peer_that_moves_is_found_once_its_record_says_where() -> None:
    text = "timeline: [{at: 5 s, roam: peers-3}]\n" + reached("peers-3", "roam")
    assert 0.1 <= found_after(run(text)) < 3.0


def silent(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hosts that move do not publish their new addresses."""
    monkeypatch.setattr("actors.gossip.edges.own_addresses.OwnAddresses.take_changes", lambda self: [])


def test_a_peer_that_moves_and_does_not_say_so_is_not_found(monkeypatch: pytest.MonkeyPatch) -> None:
    silent(monkeypatch)
    done = run("timeline: [{at: 5 s, roam: peers-3}]\n" + reached("peers-3", "roam", "20 s"))
    assert [one.held for one in done.verdicts] == [False]
    assert "there is no host at its endpoint" in done.verdicts[0].what


def test_but_by_those_to_whom_it_has_sent_something(monkeypatch: pytest.MonkeyPatch) -> None:
    silent(monkeypatch)
    done = run("""
timeline: [{at: 5 s, roam: peers-3}, {wait: 1 s, traffic: {hosts: peers-3, to: peers-1, lasts: 1 s}}]
expect:
  at-end:
    - reachable: {hosts: peers-1, to: peers-3}
    - unreachable: {hosts: peers-2, to: peers-3}
    - outage: 0
""")
    assert [one.what for one in done.verdicts if not one.held] == []


def test_a_peer_that_lost_its_power_hears_of_its_clients_anew() -> None:
    text = "timeline: [{power-off: peer of clients-1}, {at: 4 s, start: of power-off, as: back}]\n"
    assert found_after(run(text + reached("clients", "back"))) < 10.0


def test_a_stopped_daemon_has_no_interface() -> None:
    lost = "expect: {eventually: [{unreachable: {hosts: peers-1, to: peers-2}, within: 0.5 s}]}\n"
    assert found_after(run("timeline: [{stop: peers-2}]\n" + lost), "unreachable") < 0.5


def test_a_client_is_not_pruned_when_both_of_its_peers_move() -> None:
    """They cannot dial it, and it knows only their old addresses. The seeds choose the peers that move."""
    text = "timeline: [{at: 5 s, roam: 3 of peers}]\nexpect: {always: [no-live-node-pruned]}\n"
    script = parse(HOSTS + text, "made.yaml")
    assert [seed for seed in range(1, 7) if attempt(Run(script, 5, seed, "simulated")).failures] == []
