"""Decides who may use the daemon's control socket.

`control_file.py` creates the socket's file, `control_group.py` grants groups access, and `callers.py` identifies a
client by its peer credentials. The server is `actors/control/edges/server.py`, and the client `smeg/edges/control.py`.
"""
