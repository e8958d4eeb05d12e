"""`smeg-api`: the REST API and the web UI, in a separate process without privileges. `docs/reference/api.md` is for
users.

A script asks for `GET /api/v2/meshes/home/members`:

1. `serving.py` accepts the connection, and `guard.py` checks host, origin, token, size and rate.
2. `app.py` leads to the operation, which `operations.py` has made from the command's declaration in `smeg/commands/`.
   It checks the arguments, and sends them over the daemon's control socket (`daemon.py`).
3. The daemon's answer is returned as JSON. An error keeps its code, and gets an HTTP status.

The files of the topics have only the operations that do more than send one command. The web UI in `page/` uses
the same operations.

`smeg-cli web` opens the web UI to a mesh: `web.py` makes a link, `mesh_listeners.py` listens at the node's address
there, `sign_ins.py` keeps the links and the tokens that they were exchanged for, and `mesh_access.py` checks each use.
"""
