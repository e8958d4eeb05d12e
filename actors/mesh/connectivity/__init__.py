"""Finds out how other members can reach this node, and chooses its role (peer or client), endpoints and relay.

A laptop arrives in a network where it accepts incoming connections. `reachability.py` asks other members to dial it
back, `hysteresis.py` waits until the outcome is stable, and `own_role.py` makes the laptop a peer.
"""
