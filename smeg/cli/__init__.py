"""Implements `smeg-cli`, which sends requests to the daemon's control socket and prints the responses.

The subpackages hold the commands by topic, and the modules here are what they share. For `smeg-cli members home`:

1. `main.py` imports only the module of that command (`lazy_group.py`), so that smeg-cli starts quickly.
2. `monitoring/members.py` sends the request (`settings.py`), and prints a table (`output.py`) or, with `--json`, JSON.
3. If there is no such mesh, `program.py` prints the error with its hint, and exits with status 1.
"""
