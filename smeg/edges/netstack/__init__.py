"""Userspace networking: WireGuard and TCP/IP in the Go program `smeg-netstack`, without privileges or a TUN device.

Its source is in `go/`. `building.py` finds or builds it, `helper.py` runs it, and `backend.py` makes it a WireGuard
interface. A local program connects to a socket of `listeners.py`, which checks its user (`socket_owner.py`) and reads
its request (`proxy_requests.py`). `outbound.py` then chooses the mesh, and hands the socket to its helper.
`inbound.py` serves the published ports, and `client.py` is the side of `smeg-cli`.
"""
