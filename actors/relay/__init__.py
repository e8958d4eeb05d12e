"""Relays the encrypted packets of other members' WireGuard tunnels, without being able to read them.

- Owns: one mesh's relayed sessions, the raw sockets that forward them, and their offload to nftables.
- Read first: `core.py`.

1. A handshake for another member arrives at WireGuard's port (`smeg/edges/wireguard/port.py`). `core.py` reads it.
2. `table.py` finds the receiver among those of `endpoints.py`, and remembers the session.
3. `core.py` forwards the packet, and offloads the data packets of the session to the kernel.
   `smeg/model/tunnels/local_addresses.py` chooses the source address for both.
4. `offload_fallback.py` takes a pair of members back from the kernel if their offloaded packets seem to get lost.

`actors/wireguard_device/shared_port.py` uses the same port for this host's own tunnels.
"""
