"""Plays scripts of faults, in a simulated world or with real daemons in network namespaces.

A user runs `smeg-scenario run leader-dies --report out`. `run.py` has `script` read the YAML text, and `playing` carry
out its timeline on a stage: `simulated`, or `real` with `--world real`. It prints a verdict for each expectation, and
`reports` makes a page of the run. If it has failed, `searching` can shrink the script.

`demo.py` is `make demo`. `docs/internals/scenarios.md` explains scripts and the simulator.
"""

from smeg.compat import import_hook

import_hook.install()
