"""Does the Control actor's I/O: the control socket, and the checks that cached state cannot answer.

`server.py` serves the socket, and `connection_limit.py` limits each user's connections. `exit_check.py` tests the exit
node with `exit_probe.py`.
"""
