"""The daemon reports readiness once: when each actor has set up each mesh, or at the time limit."""

import pytest

from actors.node.readiness import READY_TIMEOUT, Readiness
from actors.runtime.address import ActorKind
from actors.runtime.threads import ThreadedRuntime
from smeg import messages as m
from smeg.util.schedule import Schedule

ACTORS = [(ActorKind.HOST, ""), (ActorKind.DNS, ""), *((ActorKind.WIREGUARD_DEVICE, mesh) for mesh in "ab")]
REPORTS = [m.MeshSetUp(mesh, source) for mesh in "ab" for source in ("exit", "dns", "device")]


def ready_times(reports: list[m.MeshSetUp], actors: list = ACTORS) -> list[float]:
    times = []
    readiness = Readiness(ThreadedRuntime(), lambda: times.append(now))
    readiness.begin("ab", 0.0)
    for report in reports:
        readiness.note(report)
    for now in (0.0, READY_TIMEOUT - 1, READY_TIMEOUT, READY_TIMEOUT + 1):
        readiness.act(actors, Schedule(now))
    return times


@pytest.mark.parametrize("missing", [None, *REPORTS])
def test_readiness_waits_for_each_report_until_the_limit(missing: m.MeshSetUp | None) -> None:
    assert ready_times([each for each in REPORTS if each != missing]) == [READY_TIMEOUT if missing else 0.0]


def test_a_mesh_that_has_ended_is_not_awaited() -> None:
    assert ready_times(REPORTS[:3], ACTORS[:3]) == [0.0]
