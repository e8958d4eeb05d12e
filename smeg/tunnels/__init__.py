"""The running tunnels of one interface: whether they answer, how good they are, and the packets that this node relays.

A user copies a file to a member behind NAT. The Device actor runs `controller.py`, which has set up the tunnel through
the member's relay:

1. The first packets wake `monitor.py`, and `traffic.py` finds the member that they go to. `smeg/paths` is told, and
   agrees with that member to try a direct path.
2. Meanwhile the relay passes on the encrypted packets (`relaying.py`).
3. `path_probes.py` sends probes from WireGuard's own port (`shared_port.py`). When one is answered, both ends move.
4. While packets flow, `meter.py` measures the round-trip time and the loss, and `path_size.py` the path MTU.
"""
