"""This node's decisions about itself: its role, its relay, its keys, and whether it has a twin.

A laptop arrives in a network where it can be dialled. `smeg/local/connectivity/reachability.py` has other members try
that, `smeg/local/connectivity/hysteresis.py` waits until the outcome is steady, and
`smeg/local/connectivity/own_role.py` makes the laptop a peer.
"""
