"""Plays a script in either world, and checks its expectations.

A script says `power-off: leader`, and expects that all members know of it within 5 s:

1. When the event is due, `director.py` has `host_chooser.py` find the host that leads at that moment.
2. The stage (`stage.py`) switches it off, and `truth.py` records that it is really gone.
3. Ten times a second, `checks.py` compares what the daemons believe with that truth.
4. The check passes, or its time is over. Either way it gets a verdict (`verdicts.py`).
"""
