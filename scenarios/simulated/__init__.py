"""The simulated world: real actors in virtual time. `docs/internals/scenarios.md` says what is real here and what is
made up.

A script with `power-off: leader` is played on 3,000 hosts:

1. `testbed.py` has `population.py` make the mesh at once, as if all had joined long ago.
2. The real actors of each host run on one virtual clock (`simulation.py`). Their messages pass `gossip.py` and
   `network.py`, which delay or lose them as the seed decides.
3. `actions.py` switches the leader's host off (`simulated_host.py`), and its actors vanish without any cleanup.
4. The other hosts find that out as real daemons would, and the checks read what they report.
"""
