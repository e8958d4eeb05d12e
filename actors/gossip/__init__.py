"""The Gossip actor (`actor.py`), which owns the sockets between nodes, and its parts.

A mesh sends a message: `send_queue.py` holds it until its turn, and `outbox.py` finds or dials the connection to its
receiver. `heartbeats.py` sends a heartbeat by UDP instead, where UDP is known to arrive.
"""
