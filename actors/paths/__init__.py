"""Negotiates the path between two members (direct, through a third peer, or over TCP), and their preshared key.

- Owns: the agreements with the members of one mesh on paths and preshared keys.
- Read first: `core.py`.

A firewall begins to drop the packets between two peers:

1. The WireGuard device actor reports that the tunnel does not answer, and `core.py` passes that to `detours.py`.
2. WireGuard replies to where the last packet came from, so both ends have to switch together. One sends a signed
   `RELAY` (`path_messages.py`) through a third peer, and the other replies `AGREED`. `negotiation.py` has the states.
3. On both ends, `PathsChanged` makes the WireGuard device actor give the tunnel that peer's endpoint: a *detour*.
4. If no peer reaches both, `tcp_fallback.py` moves the tunnel to TCP. Either ends when the direct path works again.

`direct_paths.py` agrees on hole punching. `smeg/paths/` chooses the path from these agreements.
"""
