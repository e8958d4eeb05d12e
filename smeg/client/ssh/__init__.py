"""Runs commands on other machines with the system's `ssh`, for `smeg-cli add` and `smeg-cli upgrade`.

`destinations.py` parses `USER@HOST:PORT`, and `accounts.py` chooses the local user who runs ssh. `connection.py`
multiplexes all commands over one login, and `pipes.py` limits their time and output. `logins.py` saves a member's login
details, which `settings.py` gets from `ssh -G`, so that the member can later be reached through the mesh.
"""
