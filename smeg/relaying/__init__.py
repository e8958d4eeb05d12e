"""Relays the encrypted packets of other members' WireGuard tunnels, without being able to read them.

1. A handshake for another member arrives at WireGuard's port (`port.py`), where `shared_port.py` reads it.
2. `table.py` finds the receiver, and remembers the session.
3. `shared_port.py` forwards the packet, and offloads the data packets of the session to the kernel.
   `local_addresses.py` chooses the source address for both.
"""
