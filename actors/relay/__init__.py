"""Relays the encrypted packets of other members' WireGuard tunnels, without being able to read them.

1. A handshake for another member arrives at WireGuard's port (`port.py`), where `core.py` reads it.
2. `table.py` finds the receiver among those of `endpoints.py`, and remembers the session.
3. `core.py` forwards the packet, and offloads the data packets of the session to the kernel.
   `local_addresses.py` chooses the source address for both.
4. `offload_fallback.py` takes a pair of members back from the kernel if their offloaded packets seem to get lost.

`shared_port.py` uses the same port for this host's own tunnels.
"""
