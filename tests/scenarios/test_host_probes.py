"""The kernel of a simulated host answers host probes while it has its interface, however tunnels are simulated."""

import pytest

from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.script.reading import parse
from scenarios.simulated.testbed import SimulatedTestbed
from smeg.config.keys import DEFAULT_RESTART_GRACE
from tests.helpers.seeds import SEED
from tests.paths.random_networks import Nobody

pytestmark = pytest.mark.slow

CHECKS = {"no interfaces": "converged", "interfaces": "no-loop", "handshakes": "{by-path: direct}"}
"""The check of a script decides how much of the tunnels is simulated."""
every_kind_of_tunnel = pytest.mark.parametrize("tunnels", CHECKS)


def mesh_after(fault: a.Action, tunnels: str, pings: str = "yes") -> SimulatedTestbed:
    text = f"hosts: {{peers: {{count: 3, pings: {pings}}}}}\nexpect: {{at-end: [{CHECKS[tunnels]}]}}"
    stage = SimulatedTestbed(parse(text, "probes.yaml"), 3, SEED)
    stage.set_up(Nobody())
    stage.do(ResolvedAction(fault, hosts=("peers-3",)))
    return stage


def state_after(stage: SimulatedTestbed, seconds: float) -> str:
    """The state of the faulty host, as the first host sees it."""
    stage.run(seconds)
    (view,) = stage.hosts["peers-1"].mesh_views.values()
    key = stage.hosts["peers-3"].key
    if key in view.pruned:
        return "pruned"
    return "daemon-down" if key in view.silent else "alive"


@every_kind_of_tunnel
@pytest.mark.parametrize("fault", [a.Kill(()), a.Pause(())], ids=["killed", "paused"])
def test_a_host_that_keeps_its_interface_has_the_whole_restart_grace(fault: a.Action, tunnels: str) -> None:
    stage = mesh_after(fault, tunnels)
    assert state_after(stage, DEFAULT_RESTART_GRACE - 5) == "daemon-down"
    assert state_after(stage, 15) == "pruned"


@every_kind_of_tunnel
def test_a_stopped_daemon_removes_its_interface_and_is_pruned_within_seconds(tunnels: str) -> None:
    assert state_after(mesh_after(a.Stop(()), tunnels), 7) == "pruned"


@every_kind_of_tunnel
@pytest.mark.parametrize("fault", [a.PowerOff(()), a.Isolate(())], ids=["power-off", "isolated"])
def test_a_host_stops_answering_without_power_or_link(fault: a.Action, tunnels: str) -> None:
    stage = mesh_after(a.Pause(()), tunnels)
    assert state_after(stage, 10) == "daemon-down"
    stage.do(ResolvedAction(fault, hosts=("peers-3",)))
    assert state_after(stage, 10) == "pruned"


def test_a_paused_host_that_ignores_pings_is_pruned_at_once() -> None:
    assert state_after(mesh_after(a.Pause(()), "handshakes", pings="no"), 10) == "pruned"
