"""The ZeroMQ sockets between nodes, and the rules about which keys may use them.

Two sockets serve all meshes: one accepts connections, the other makes them. The Gossip actor (`actors/gossip.py`) polls
both, and also answers libzmq's authentication requests (ZAP). So the list of members needs no lock.

The cores know nothing of connections. A message to a member without a connection makes this node dial the member, and
waits for up to 5 s (`actors/outbox.py`). If nobody answers, the message is dropped and counted, and a later repair
makes up for it.

- `transport`: owns both sockets, and reads and sends messages. Start here.
- `routers`: all limits (`Limits`), and the options of the sockets.
- `events`: what the transport reports about connections.
- `frames`: the format of a message.
- `listener`, `connections`: the socket that accepts connections, and which of these are cut.
- `dialler`, `targets`: the socket that dials, with its timeouts and retries.
- `zap`: which keys may connect.
- `message_filter`, `budget`: which messages a key may send, and how many.
- `sender`: which connection a message takes.
- `socket_poller`, `descriptors`: polls libzmq's sockets; asks the kernel about their connections.

Three features have sockets of their own:

- `beat_datagrams`, `sealed_beats`: heartbeats by UDP, and their format.
- `datagrams`, `window`: WireGuard's packets over a gossip connection, and their flow control.
- `dial_back`, `proven_endpoints`: tests whether a member can be dialled, and at which endpoints.
"""
