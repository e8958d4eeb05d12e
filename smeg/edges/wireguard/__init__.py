"""Configures WireGuard interfaces with their IPv6 addresses and routes, and relays WireGuard packets for other members.

1. `backends.py` opens the interface in the kernel (`kernel.py`), or else starts wireguard-go (`userspace.py`). An
   interface left by an earlier daemon is adopted with its tunnels. `dry_run.py` fakes one in memory.
2. `host_backend.py` applies the operations of `smeg/model/tunnels/interface.py`, using rtnetlink for addresses and
   routes (`rtnetlink.py`, `routes.py`). Peers are set by generic netlink or wireguard-go's socket (`uapi.py`).

`port.py` shares WireGuard's UDP port for probes and relaying, and `relay_offload.py` moves relaying into nftables. All
backends pass `tests/edges/backend_conformance.py`.
"""
