"""The ZeroMQ sockets between nodes, and the rules about which keys may use them.

Two sockets serve all meshes: `listener` is bound, and `dialler` dials. `transport` owns both, and is the file to start
with. The limits are in `routers`. `dial_back` and `beat_datagrams` have sockets of their own.

libzmq asks by ZAP whether a key may connect. pyzmq would answer on a thread of its own. Here the Gossip actor polls the
ZAP socket together with the others. So the list of members needs no lock, and is never out of date between two threads.

The cores know nothing of connections and send whenever they have something to say. A message to a member without a
connection makes this node dial the member, and waits for up to 5 s. If nobody answers, the message is dropped and
counted, and a later repair makes up for it.
"""
