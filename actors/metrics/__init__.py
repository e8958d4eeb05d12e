"""Serves Prometheus metrics over HTTP, apart from the Control actor, so that a scrape cannot delay a command.

- Owns: the listening socket and its connections.
- Receives: `MetricsPage`, which the Control actor renders, and `MeshStarted` for this node's address.
- Sends: `MetricsAsked` when a client waits, and `MetricsServed`.
- Read first: `actor.py`.

`actors/control/reports/metrics/families.py` defines the metrics.
"""
