"""The ZeroMQ sockets between nodes, and the rules about which keys may use them.

Two sockets serve all meshes: one accepts connections, the other makes them. The Gossip actor (`actors/gossip.py`) polls
both, and also answers libzmq's authentication requests (ZAP). So the list of members needs no lock.

The cores know nothing of connections. A message to a member without a connection makes this node dial the member, and
waits for up to 5 s (`actors/outbox.py`). If nobody answers, the message is dropped and counted, and a later repair
makes up for it.
"""
