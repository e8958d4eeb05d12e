"""Paths that two members agree on: a direct one, a third peer as relay, or TCP. Also the preshared key of their tunnel.

WireGuard answers to where the last packet came from. So both ends have to change paths together. They agree by signed
messages, which their relays pass on. In reading order:

| What | Files |
|---|---|
| which part gets which message; passing on the messages of others | `core.py` |
| what all parts know, and the route of a message | `context.py` |
| the messages on the wire | `path_messages.py` |
| a direct path instead of a relay | `direct_paths.py` |
| a third peer as relay between two peers | `detours.py` |
| TCP where UDP is blocked | `tcp_fallback.py` |
| a client that does not notice a broken tunnel with its relay | `silent_clients.py` |
| pauses after failed attempts | `member_backoffs.py` |
| preshared keys: protocol, state and messages | `preshared_keys.py`, `preshared_pairs.py`, `key_messages.py` |
| preshared keys: the cryptography, and which tunnels get one | `key_agreement.py`, `ml_kem.py`, `tunnels_in_use.py` |
| who has applied an eviction | `evictions.py` |

The folder `older` has the agreements with members of older versions.
"""
