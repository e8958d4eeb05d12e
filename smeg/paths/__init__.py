"""Paths that two members agree on: a direct one, a third peer as relay, or TCP. Also the preshared key of their tunnel.

WireGuard answers to where the last packet came from. So both ends have to change paths together. They agree by signed
messages (`path_messages.py`), which their relays pass on. Read `core.py` first.
"""
