"""The ZeroMQ sockets between nodes, and the rules about which keys may use them.

A node has a message for a member to which it has no connection. The cores know nothing of connections, so:

1. `actors/gossip/outbox.py` holds the message, and has `transport.py` dial the member's endpoints (`dialler.py`).
2. At the other end, `listener.py` accepts the TCP connection. The CURVE handshake proves the caller's key, and `zap.py`
   decides whether that key may connect.
3. `sender.py` sends the message. If nobody has answered within 5 s, it is dropped and counted instead, and a later
   repair makes up for it.
4. The receiver checks its form (`frames.py`), and that this key may send so much on this channel (`message_filter.py`).

Two sockets serve all meshes: one accepts connections, the other makes them. `zmq_sockets.py` has their limits. The
Gossip actor polls both, and also answers libzmq's authentication requests (ZAP). So the list of members needs no lock.
"""
