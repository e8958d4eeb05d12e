"""WireGuard interfaces, and their IPv6 addresses and routes.

A mesh starts, and gets its first tunnel:

1. `backends.py` opens the interface in the kernel (`kernel.py`), or else starts wireguard-go (`userspace.py`). An
   interface that an earlier daemon has left is adopted with its tunnels.
2. `host_backend.py` gets the operations of `smeg/model/tunnels/interface.py`. It sets the address and the routes
   (`routes.py`) by rtnetlink, in the same way for both.
3. Only the peer is set differently: by generic netlink, or as text over the socket of wireguard-go (`uapi.py`).

`dry_run.py` does all this in memory. All backends pass the same checks (`tests/edges/backend_conformance.py`).
"""
