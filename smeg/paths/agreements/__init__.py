"""Paths that two members agree on: a direct one, a third peer as relay, or TCP. Also the preshared key of their tunnel.

A firewall begins to drop the packets between two peers:

1. The WireGuard device actor reports the silent tunnel, and `core.py` passes that to `detours.py`.
2. WireGuard answers to where the last packet came from, so both ends have to change paths together. One sends a signed
   `RELAY` (`path_messages.py`) through a third peer, and the other answers `AGREED`.
3. On both ends, `PathsChanged` makes the WireGuard device actor give the tunnel the endpoint of that peer.
4. If no peer reaches both, `tcp_fallback.py` moves the tunnel to TCP. Either ends when the direct path works again.

`negotiation.py` has the states of these steps. `direct_paths.py` tells the opposite case, from a relay to a direct
path. `older` has the agreements with members of older versions.
"""
