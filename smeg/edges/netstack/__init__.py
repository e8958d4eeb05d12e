"""Userspace networking: WireGuard and TCP/IP in the Go program `smeg-netstack`, without privileges or a TUN device.

Its source is in `go/`. `building.py` finds or builds it, `helper.py` runs it, and `backend.py` makes it a WireGuard
interface. `stacks.py` holds what the kernel would: the interfaces and their access rules. `proxy_requests.py` reads a
request to the local proxy, which `actors/userspace/` serves, and `client.py` is the side of `smeg-cli`.
"""
