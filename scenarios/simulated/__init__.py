"""Implements the simulated testbed: a deterministic discrete-event simulation that runs the daemon's real actors.
`docs/internals/scenarios.md` says which parts are real and which are fakes.

For a script with `power-off: leader` on 3,000 hosts:
1. `testbed.py` has `population.py` create the mesh at once, as if all hosts had joined long ago.
2. The actors of all hosts run on one virtual clock (`simulation.py`). Their messages pass `tcp.py` and `network.py`,
   which delay or drop them pseudo-randomly.
3. `actions.py` powers the leader's host off (`simulated_host.py`), and its actors vanish without any cleanup.
4. The other hosts detect the failure as real daemons would, and the checks read their reports.
"""
