"""Clients in two simulated meshes reach each other through two bridges side by side, also when one of these dies."""

from scenarios.runner.run_record import Run
from scenarios.script.reading import parse
from scenarios.searching.attempt import attempt

SCRIPT = """
hosts:
  left: {count: 3}
  right: {count: 3}
  left-clients: {count: 3, role: client}
  right-clients: {count: 3, role: client}
  edge: {count: 2}
meshes: {a: [left, left-clients], b: [right, right-clients]}
bridges: {edge: [a, b]}
timeline: [{at: 5 s, power-off: edge-1}]
expect:
  always: [no-loop]
  eventually: [{reachable: {hosts: running, to: running}, within: 8 s}]
  at-end: [{reachable: {hosts: running, to: running}}]
lasts: 5 s
"""


def test_clients_of_two_meshes_reach_each_other_when_one_of_two_bridges_dies() -> None:
    assert attempt(Run(parse(SCRIPT, "made.yaml"), 14, 1, "simulated")).failures == {}
