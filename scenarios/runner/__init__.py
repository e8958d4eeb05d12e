"""Plays a script in either world, and checks its expectations.

A script says `power-off: leader`, and expects that all members know of it within 5 s:

1. When the event is due, `scenarios/runner/scenario_runner.py` has `scenarios/runner/host_chooser.py` find the host
   that leads at that moment.
2. The stage (`scenarios/runner/testbed.py`) switches it off, and `scenarios/runner/ground_truth.py` records that it is
   really gone.
3. Ten times a second, `scenarios/runner/checks.py` compares what the daemons believe with that truth.
4. The check passes, or its time is over. Either way it gets a verdict (`scenarios/runner/results.py`).
"""
