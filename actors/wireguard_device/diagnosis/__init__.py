"""Finds out why a tunnel does not answer, with the help of its other end, which gossip usually still reaches.

Suppose a firewall blocks a server's UDP port. WireGuard's counters look the same as for a lost response, an unknown key
or a clock that went back. So the two daemons trace one test handshake together (`steps.py`):

1. `initiator.py` announces the handshake's sender index, and `responder.py` on the server looks for that index.
2. The initiator sends the handshake, waits for the response, and asks the server what has arrived there.
3. Nothing has. The initiator reaches other members by UDP, so `causes.py` blames the server's port.

If the server's WireGuard has accepted nothing, the server also resets the peer, which fixes a clock that went back.
"""
