"""Holds the Gossip actor (`actor.py`), which owns the sockets between nodes, and its helpers.

An outgoing message waits in `send_queue.py`. Then `outbox.py` finds or dials the TCP connection to its receiver, or
`heartbeats.py` sends it by UDP. `link_monitor.py`, `own_addresses.py` and `peer_search.py` report on connectivity.
"""
