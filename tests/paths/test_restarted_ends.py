"""Only traffic shows whether the other end still has a direct path: after a restart, and after a failure."""

import pytest

from scenarios.runner.testbed import ResolvedAction
from scenarios.script.actions import NatRebind
from scenarios.script.selectors import Everyone
from scenarios.simulated.testbed import SimulatedTestbed
from tests.paths.random_networks import started_stage
from tests.paths.talking import STEP, talk
from tests.paths.without_net_raw import decrypt_on

pytestmark = pytest.mark.slow


def with_direct_path(has_lower_key: bool) -> tuple[SimulatedTestbed, str, str]:
    """A mesh of one peer and two clients, the client that will restart, and the other one."""
    stage = started_stage({"open": 1, "home": 2}, seed=0)
    own, other = sorted(("home-1", "home-2"), key=lambda name: stage.hosts[name].key, reverse=not has_lower_key)
    assert talk(stage, [(own, other), (other, own)], 5.0) == []
    assert stage.path(own, other) == "direct"
    return stage, own, other


@pytest.mark.parametrize("has_lower_key", [True, False])
def test_a_direct_path_loses_no_packet_in_a_restart_while_the_only_peer_is_down(has_lower_key: bool) -> None:
    stage, own, other = with_direct_path(has_lower_key)
    stage.hosts[own].kill_daemon()
    stage.hosts["open-1"].lose_power()
    stage.hosts[own].begin_on_old_interfaces()
    assert [step for step in range(75) if talk(stage, [(own, other), (other, own)], STEP)] == []
    assert stage.path(own, other) == "direct"


@pytest.mark.parametrize("has_lower_key", [True, False])
@pytest.mark.parametrize("restarted_end_is_idle", [True, False])
@pytest.mark.parametrize("decrypts", [True, False])
def test_a_path_that_the_other_end_has_forgotten_heals_within_seconds(
    has_lower_key: bool, restarted_end_is_idle: bool, decrypts: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if decrypts:
        decrypt_on(monkeypatch)
    stage, own, other = with_direct_path(has_lower_key)
    stage.hosts[own].kill_daemon()
    stage.hosts[other].lose_power()
    stage.do(ResolvedAction(NatRebind(Everyone()), (other,)))
    stage.hosts[other].start_daemon()
    stage.run(5.0)
    stage.hosts[own].begin_on_old_interfaces()
    pairs = [(other, own) if restarted_end_is_idle else (own, other)]
    talk(stage, pairs, 5.0)
    assert [step for step in range(25) if talk(stage, pairs, STEP)] == []


@pytest.mark.parametrize("idle_for", [1.0, 8.0, 26.0])
def test_an_idle_path_ends_seconds_after_the_failure_of_its_other_end_is_known(idle_for: float) -> None:
    stage, own, other = with_direct_path(has_lower_key=True)
    (interface,), (gone,) = (stage.tunnels.devices[name].values() for name in (own, other))
    stage.run(idle_for)
    stage.hosts[other].lose_power()
    died_at = stage.now
    while other not in stage.daemon_view(own, "demo").silent:
        assert stage.now < died_at + 20.0
        stage.run(0.5)
    stage.run(3.5)
    assert gone.key not in interface.tunnels
