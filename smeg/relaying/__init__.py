"""Relaying: this node passes on the encrypted packets of other members' tunnels.

1. A handshake for another member arrives at WireGuard's port (`port.py`), where `shared_port.py` reads it.
2. `table.py` finds the receiver, and remembers the session.
3. `shared_port.py` passes the packet on, and hands the data of the session to the kernel.
   `local_addresses.py` chooses the source address for both.
"""
