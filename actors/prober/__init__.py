"""Checks the health of what this node advertises: its uplink as an exit node, its subnets and its services.

- Owns: the probes' sockets, and the recent results of each check.
- Read first: `actor.py`.

`service_monitor.py` schedules the checks of service addresses, and turns their results into verdicts.
"""
