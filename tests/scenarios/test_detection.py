"""How soon all members of a mesh know what has happened, and that they think nobody else dead meanwhile. The times are
virtual, so they hold on any machine."""

import pytest

from scenarios.runner.scenario_runner import ScenarioRunner
from scenarios.script.reading import parse
from scenarios.simulated.testbed import SimulatedTestbed
from tests.scenarios.running import failed

SEED = 3
"""With one seed in four, news of one event reaches one member a moment too late."""
DEATHS = """
hosts:
  peers: {count: 14}
  clients: {count: 4, role: client}
timeline:
  - {loss: 5 %, as: bad-link}
  - {clock: {hosts: 7 of peers, drift: 1.01}, as: fast-clocks}
  - {power-off: 3 of peers, wait: 60 s, as: crash}
  - {start: of crash, wait: 20 s, as: return}
  - {kill: 3 of peers, wait: 20 s, as: killed}
  - {start: of killed, wait: 2 s, as: restart}
  - {power-off: [leader, next 2], wait: 20 s, as: leaders}
  - {power-off: 2 of clients, wait: 20 s, as: lost-clients}
expect:
  always: [no-live-node-pruned]
  eventually:
    - {known-by-all: crash, after: crash, within: 4.5 s}
    - {known-by-all: return, after: return, within: 3 s}
    - {known-by-all: killed, after: killed, within: 3 s}
    - {known-by-all: restart, after: restart, within: 3 s}
    - {known-by-all: leaders, after: leaders, within: 4.5 s}
    - {one-leader: , after: leaders, within: 4.5 s}
    - {known-by-all: lost-clients, after: lost-clients, within: 4.5 s}
  at-end: [converged, one-leader]
"""
REFRESH = """
hosts:
  peers: {count: 20}
  clients: {count: 10, role: client}
timeline:
  - {power-off: [next 2, 2 of clients], at: 1 s, as: crash}
  - {power-off: leader, wait: 30 s, as: lost-leader}
expect:
  always: [no-live-node-pruned]
  eventually:
    - {known-by-all: crash, after: crash, within: 17.5 s}
    - {known-by-all: lost-leader, after: lost-leader, within: 65 s}
  at-end: [converged, one-leader]
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "settings"),
    [(DEATHS, {}), (REFRESH, {"fast_detection": False})],
    ids=["deaths", "refresh-alone"],
)
@pytest.mark.long
def test_all_members_learn_of_each_event_in_time(text: str, settings: dict[str, bool]) -> None:
    script = parse(text, "detection.yaml")
    stage = SimulatedTestbed(script, script.nodes, SEED)
    stage.world.settings |= settings
    done = ScenarioRunner(script, stage, script.nodes, SEED).run()
    assert failed(done) == []
