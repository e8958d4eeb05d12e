"""Scripts that several tests use."""

from __future__ import annotations

from functools import cache

from scenarios.script.model import Script
from scenarios.searching.drawing import draw

RIGHT = """\
about: the leader's host loses its power
nodes: 12
hosts:
  peers: {count: rest}
  clients: {count: 20 %, role: client, nat: yes, latency: 80 ms}
timeline:
  - at: 5 s
    kill: leader
    as: death
  - after: converged
    start: of death
  - wait: 1 min
    partition: [[30 % of peers, clients-1], [rest]]
  - loss: {share: 5 %, hosts: role client, lasts: 10 s}
  - heal:
expect:
  always: [no-live-node-pruned]
  eventually:
    - known-by-all: death
      within: 4.5 s
      after: death
  at-end: [converged, {converged: {mesh: demo}}]
"""


@cache
def drawn_scripts() -> list[Script]:
    """The scripts of the first seeds. They are drawn once, because reading their YAML is slow."""
    return [draw(seed) for seed in range(60)]
