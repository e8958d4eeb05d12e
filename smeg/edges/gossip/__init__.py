"""Carries messages between nodes: gossip over ZeroMQ with CURVE encryption, and heartbeats over UDP.

1. `actors/gossip/outbox.py` queues a message, and has `transport.py` dial the member's endpoints (`dialler.py`).
2. At the other end, `listener.py` accepts the TCP connection. The CURVE handshake authenticates the caller's key, and
   `zap.py` decides whether that key may connect.
3. `sender.py` sends the message. Without a connection after 5 s it is dropped, and anti-entropy repairs the loss.
4. The receiver validates the framing (`frames.py`), the channel and the rate limit (`message_filter.py`).

One listening and one dialling socket serve all meshes (`zmq_sockets.py`). The Gossip actor's thread polls both.
Heartbeats move to UDP once datagrams are known to arrive (`udp_heartbeats.py`). `wireguard_over_tcp.py` carries tunnel
packets where UDP is blocked, `dial_back.py` tests reachability, and `key_queries.py` fetches a key for a join.
"""
