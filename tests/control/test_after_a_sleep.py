"""A laptop sleeps and wakes in the simulator, and no machine of its household says a word."""

import pytest

from tests.helpers.established_mesh import EstablishedMesh


@pytest.mark.slow
@pytest.mark.parametrize(("seconds", "peers", "clients"), [(120, 1, 1), (12, 1, 2)])
def test_no_machine_has_a_problem_or_a_note_during_a_sleep_or_after_it(seconds, peers, clients) -> None:
    world = EstablishedMesh(peers, clients)
    world.begin()
    laptop, said = world.hosts[-1], set()
    laptop.stall(seconds)
    for _ in range(2 * (seconds + 30)):
        world.run(0.5)
        for host in world.hosts:
            if not host.runtime.stopped:
                status = host.dashboard.status(None, host.runtime.now())
                said |= {(host.name, each["code"]) for each in (*status["problems"], *status["notes"])}
    assert {each for each in said if each[1] != "admin-key-only-here"} == set()
    assert set(world.hosts[0].members(world.mesh).values()) == {"alive"}
