"""The running tunnels of one interface: whether they answer, how good they are, and the packets that this node relays.

The Device actor runs `controller.py`, which uses `smeg/device` for the interface itself. In reading order:

| What | Files |
|---|---|
| when the interface is opened, planned and checked | `controller.py` |
| when WireGuard is polled, and what is reported | `monitor.py` |
| when a handshake is started, or a tunnel is restarted | `handshakes.py` |
| whether UDP works at all | `udp_tests.py`, `initiation.py` |
| whether a direct path works while a relay is used | `path_probes.py` |
| relaying for other members | `relaying.py`, `shared_port.py` |
| the members with which packets are exchanged | `traffic.py` |
| round-trip time, loss and packet size | `meter.py`, `path_size.py` |
| what the host has to provide | `underlay.py` |
"""
