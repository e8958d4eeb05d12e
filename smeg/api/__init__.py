"""Implements `smeg-api`, the unprivileged process that serves the REST API and the web UI (`docs/reference/api.md`).

A request such as `GET /api/v2/meshes/home/members` takes this path:

1. `serving.py` accepts the connection, and `guard.py` checks host, origin, token, size and rate.
2. `app.py` routes it to an operation that `operations.py` has generated from a declaration in `smeg/commands/`.
3. The operation validates the arguments, and sends them over the daemon's control socket (`daemon.py`).
4. The daemon's response is returned as JSON. An error keeps its code, and gets an HTTP status (`responses.py`).

Operations that do more than send one command are written by hand, in modules such as `devices.py` and `rules.py`.

`smeg-cli web` serves the web UI (`page/`) in a mesh: `web.py` creates a one-time login link, `mesh_listeners.py`
listens at the node's mesh address, `sign_ins.py` stores links and sessions, and `mesh_access.py` authorises requests.
"""
