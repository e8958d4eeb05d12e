"""Holds small helpers that know nothing about meshes.

`core.py` is the interface of an actor's logic, and `schedule.py` its timers. `backoff.py` and `rate_limits.py` pace
work. The other modules parse and format names, addresses, numbers and text.
"""
