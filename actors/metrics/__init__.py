"""Serves Prometheus metrics over HTTP, apart from the Control actor, so that a scrape cannot delay a command.

- Owns: the listening socket and its connections.
- Read first: `actor.py`.

`actors/control/reports/metrics/families.py` defines the metrics.
"""
