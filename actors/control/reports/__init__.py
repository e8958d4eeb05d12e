"""Builds the responses to read-only commands (`status`, `members`, `why`, …), the events and the metrics.

Each subpackage serves one kind of question, and `queries.py` maps the commands to them. If a tunnel stops responding:

1. The actors publish their state. `status_cache.py` caches the newest snapshots, in a `MeshView` for each mesh.
2. `paths/path_reports.py` derives that the member is unreachable, since when, and why. `members` and `why` show that.
3. After ten seconds `status/problems.py` counts it as a problem, and `status` is unhealthy.

No actor is queried for any of this, so a stuck actor cannot delay a response.
"""
