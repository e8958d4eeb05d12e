"""The answers to people and programs: status, events, metrics, graphs, and the findings of `smeg-cli doctor`.

A tunnel falls silent, and a user runs `smeg-cli status`:

1. The WireGuard device actor has published the state of its tunnels. `dashboard.py` keeps the newest state of every
   actor, for each mesh in a `MeshView` (`shared/mesh_view.py`).
2. `paths/path_reports.py` works out from these that the member is not reached, since when, and why. `members` and `why`
   show the same report.
3. After ten seconds `status/problems.py` counts that as a problem, and `status` is unhealthy.

No actor is asked for any of this, so a stuck one cannot delay an answer.
"""
