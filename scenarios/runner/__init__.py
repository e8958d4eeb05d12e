"""Runs a script on a testbed (simulated or real), and checks its expectations.

For example, a script says `power-off: leader`, and expects that all members detect the failure within 5 s:
1. When the event is due, `scenario_runner.py` has `host_chooser.py` find the current leader.
2. The testbed (`testbed.py`) powers it off, and `ground_truth.py` records that it is down.
3. Ten times a second, `checks.py` compares the daemons' views with the ground truth.
4. The check passes or times out, and the verdict becomes part of the run's result (`results.py`).
"""
