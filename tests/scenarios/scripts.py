"""Scripts that several tests use."""

import re
from functools import cache
from pathlib import Path

from scenarios.script.model import Script
from scenarios.searching.random_scripts import draw

PAGE = Path(__file__).parents[2] / "docs/internals/scenarios.md"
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


ALL_KINDS_OF_HOSTS = """\
hosts:
  peers: {count: 8}
  clients: {count: 3, role: client, nat: yes}
  guests: {count: 2, begins: outside}
  exits: {count: 2, advertises: "::/0"}
  others: {count: 4}
  edge: {count: 2}
meshes:
  home: [peers, clients, exits]
  office: [others]
bridges:
  edge: [home, office]
"""


@cache
def documented_examples() -> dict[str, str]:
    """The example of each verb and each check in `docs/internals/scenarios.md`, by its word."""
    blocks = re.findall(r"^```yaml (?:verbs|checks)\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    examples = (line.removeprefix("- ") for block in blocks for line in block.splitlines())
    return {example.partition(":")[0]: example for example in examples}


def script_with_verb(word: str) -> str:
    """A script with the documented example of a verb, which may refer to the event `crash`."""
    return f"{ALL_KINDS_OF_HOSTS}timeline:\n  - {{kill: peers-1, as: crash}}\n  - {documented_examples()[word]}\n"


@cache
def drawn_scripts() -> list[Script]:
    """The scripts of the first seeds. They are drawn once, because reading their YAML is slow."""
    return [draw(seed) for seed in range(80)]
