"""The answer to `members`: all members, or only those in the states that were asked for."""

import pytest

from actors.control.reports.status_cache import STATES
from scenarios.simulated.simulation import World
from smeg.commands.checking import validate_arguments
from smeg.commands.members import MEMBERS
from smeg.errors import LocalError


@pytest.fixture(scope="module")
def world() -> World:
    """Four hosts. The daemon of the second is down, and the third has crashed. The first and the fourth know both."""
    world = World(5, 4, heartbeat_interval=1.0)
    world.runtime.tracing = False
    world.start()
    world.form()
    assert world.run(30.0, lambda: all(set(host.members("demo").values()) == {"alive"} for host in world.hosts))
    world.run(2.0)  # Only the end of a connection shows that a daemon is down.
    world.hosts[1].kill()
    world.hosts[2].crash()
    expected = {"host1": "alive", "host2": "daemon-down", "host3": "pruned", "host4": "alive"}
    assert world.run(20.0, lambda: all(world.hosts[at].members("demo") == expected for at in (0, 3)))
    return world


def asked(world: World, states: object) -> set[str]:
    return {row["name"] for row in world.hosts[0].dashboard.members("demo", states)["members"]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("states", "names"),
    [
        (["alive"], {"host1", "host4"}),
        (["daemon-down"], {"host2"}),
        (["pruned"], {"host3"}),
        (["daemon-down", "pruned"], {"host2", "host3"}),
        (["quarantined"], set()),
        (list(STATES), {"host1", "host2", "host3", "host4"}),
        (None, {"host1", "host2", "host3", "host4"}),
    ],
)
def test_members_are_filtered_by_state(world: World, states: object, names: set[str]) -> None:
    assert asked(world, states) == names


@pytest.mark.parametrize(
    "states", [["dead"], ["alive", "Alive"], "alive", 1, {}, [1], [None], [["alive"]], ["x" * 999]]
)
def test_an_invalid_list_of_states_is_refused_with_the_valid_ones(states: object) -> None:
    with pytest.raises(LocalError) as caught:
        validate_arguments(MEMBERS, {"mesh": "demo", "state": states})
    assert caught.value.problem.code == "bad-argument"
    assert len(caught.value.problem.message) < 100
    assert all(state in caught.value.problem.hint for state in STATES)
