"""Peers behind NAT, which stay peers because they have duties, get the same paths as clients do. In the simulator."""

from itertools import permutations

import pytest

from scenarios.script.model import Group, Script
from scenarios.simulated.testbed import SimulatedTestbed
from smeg.model.membership.record_settings import MeshSettings
from smeg.util.replacing import replace
from tests.helpers.variations import long_cases
from tests.paths.random_networks import BY_PATH, Nobody
from tests.paths.talking import talk

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def gates_cannot_be_dialled(monkeypatch: pytest.MonkeyPatch) -> None:
    """The simulator has no dial-backs, so their result is put into the records."""
    made = MeshSettings.own_record
    monkeypatch.setattr(
        MeshSettings, "own_record", lambda own, *given: replace(made(own, *given), diallable="gate" not in own.name)
    )


def started(
    seed: int, gates: int = 1, gates_have_udp: bool = True, others_answer_pings: bool = True
) -> SimulatedTestbed:
    groups = (
        Group("hub", 1, pings=others_answer_pings),
        Group("gate", gates, nat=True, udp=gates_have_udp),
        Group("laptop", 1, "client", nat=True, pings=others_answer_pings),
    )
    script = Script("gates", "", gates + 2, groups, {"demo": ("hub", "gate", "laptop")}, expect=(BY_PATH,))
    stage = SimulatedTestbed(script, gates + 2, seed)
    stage.set_up(Nobody())
    return stage


def paths_after(stage: SimulatedTestbed, pairs: list[tuple[str, str]], seconds: float) -> set[str]:
    assert talk(stage, pairs, seconds) == []
    return {stage.path(*pair) for pair in pairs}


@pytest.mark.parametrize(
    ("seed", "gates"), [(0, 1), (2, 2), *long_cases((1, 1), (2, 1), (0, 2), (1, 2), (3, 2), (0, 4), (1, 4))]
)
def test_all_paths_become_direct_and_do_so_again_when_the_nat_has_forgotten_them(seed: int, gates: int) -> None:
    stage = started(seed, gates)
    pairs = list(permutations(stage.hosts, 2))
    assert paths_after(stage, pairs, 40.0) == {"direct"}
    stage.tunnels.moved("gate-1")
    assert paths_after(stage, pairs, 40.0) == {"direct"}


def is_monitored_by_gates(stage: SimulatedTestbed) -> bool:
    laptop = stage.hosts["laptop-1"]
    (view,) = laptop.mesh_views.values()
    return stage.hosts["hub-1"].key not in view.members.rings.upstream(laptop.key)


def test_a_client_whose_monitored_peers_are_both_gates_prunes_nobody() -> None:
    stage = next(filter(is_monitored_by_gates, (started(seed, gates=2) for seed in range(20))))
    (view,) = stage.hosts["laptop-1"].mesh_views.values()
    assert not stage.world.run(300.0, lambda: bool(view.pruned))


@pytest.mark.parametrize("seed", [0, 3])
@pytest.mark.long
def test_an_idle_gate_is_reached_at_once_and_soon_after_its_nat_has_forgotten_the_tunnel(seed: int) -> None:
    stage, pairs = started(seed), [("hub-1", "gate-1")]
    stage.run(900.0)
    assert paths_after(stage, pairs, 0.0) == {"direct"}
    stage.tunnels.moved("gate-1")
    assert paths_after(stage, pairs, 8.0) == {"direct"}


@pytest.mark.parametrize("seed", [0, 3])
def test_a_gate_without_udp_is_reached_by_tcp(seed: int) -> None:
    stage = started(seed, gates_have_udp=False)
    assert paths_after(stage, [("hub-1", "gate-1")], 20.0) == {"tcp"}


@pytest.mark.parametrize(("answers_pings", "state"), [(False, "pruned"), (True, "daemon-down")])
def test_a_gate_says_nothing_if_it_takes_the_hub_for_dead_for_a_moment(answers_pings: bool, state: str) -> None:
    """That happens when the gate's router gets another address, because gossip returns later than the tunnel."""
    stage, said, states = started(0, others_answer_pings=answers_pings), set(), set()
    gate = stage.hosts["gate-1"]
    stage.hosts["laptop-1"].stall(1000.0)
    stage.run(40.0)
    stage.hosts["hub-1"].stall(4.5)
    for _ in range(50):
        stage.run(0.2)
        status = gate.dashboard.status(None, gate.runtime.now())
        said |= {each["code"] for each in (*status["problems"], *status["notes"])}
        states.add(gate.members("demo")["hub-1"])
    assert states == {"alive", state}
    assert said <= {"admin-key-only-here"}
