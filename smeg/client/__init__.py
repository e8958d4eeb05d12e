"""Client-side workflows: commands that need several requests to the daemon, or do I/O of their own.

The CLI and the HTTP API share them. `smeg-cli share 192.168.1.0/24` and `PUT /shares` both call `sharing.py`, which
grants this node the permission if it is an admin, sends `share`, and waits until the subnet is advertised.

A workflow gets an `Ask` (a function that sends one request to the daemon), returns a typed result, and prints nothing.

The larger ones are packages: join `codes/`, `doctor/`, `graph/`, and installing on `remote/` machines over `ssh/`.
"""
