"""Carries connections between local programs and each mesh's `smeg-netstack` process, the *helper*.

A local program connects to a member through the proxy:

1. `listeners.py` accepts the connection, checks its user (`socket_owner.py`), and reads its request.
2. `outbound.py` chooses the mesh, and hands the socket to its helper.
3. `connections.py` ends the connection if it loses its permission.

`inbound.py` serves the published ports, and `gateway.py` joins the two directions.
"""
