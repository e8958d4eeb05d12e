"""Carries messages between nodes: gossip over ZeroMQ with CURVE encryption, and heartbeats over UDP.

1. `dispatcher.py` queues a message, and has `transport.py` dial the member's endpoints (`dialler.py`).
2. At the other end, `listener.py` accepts the TCP connection, and `server.py` answers the handshake. That proves the
   caller's key, and `access_policy.py` decides whether the key may connect.
3. `sender.py` sends the message. Without a connection after 5 s it is dropped, and anti-entropy repairs the loss.
4. The receiver validates the framing (`frames.py`), the channel and the rate limit (`message_filter.py`).

libzmq only moves the bytes of inbound connections, and outbound ones are plain sockets (`link.py`). Both use the codec
in `zmtp.py` and `curve.py`, on the Gossip actor's thread. The connections serve all meshes.
Heartbeats move to UDP once datagrams are known to arrive (`udp_heartbeats.py`). `wireguard_over_tcp.py` carries tunnel
packets where UDP is blocked, `dial_back.py` tests reachability, and `key_queries.py` fetches a key for a join.
"""
