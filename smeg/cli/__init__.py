"""`smeg-cli`: sends requests to the daemon over the control socket, and shows the results.

A user types `smeg-cli members home`:

1. `main.py` imports only the module of that command (`lazy_group.py`), so that the program starts quickly.
2. `monitoring/members.py` sends the request with the shared options (`settings.py`). It prints the answer as a table
   (`output.py`), or unchanged with `--json`.
3. If the daemon knows no such mesh, `program.py` prints the error with its hint, and ends with status 1.
"""
