"""Finds out why a tunnel is silent, with the help of its other end. Gossip usually still reaches that end.

A firewall closes the UDP port of a server. WireGuard's counters look the same as for a lost answer, an unknown key or a
clock that went back. So the two daemons watch one test handshake together (`steps.py`):

1. `initiator.py` announces the index of the handshake, and `responder.py` on the server begins to watch for that index.
2. The asker sends the handshake, looks for the answer, and asks the server what has happened there.
3. The server has seen nothing. The asker reaches other members by UDP, so `causes.py` blames the server's port.

If the server's WireGuard has counted nothing, the server also makes WireGuard forget the asker. That is the only remedy
for a clock that went back.
"""
