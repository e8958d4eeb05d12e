"""The running tunnels of one interface: whether they answer, how good they are, and the packets that this node relays.

The Device actor runs `monitor.py`. Start there. It reports what it finds to `smeg/paths`, which agrees on other paths.

| Behaviour | Files |
|---|---|
| when WireGuard is polled, and what is reported | `monitor.py` |
| when a handshake is started, or a tunnel is restarted | `handshakes.py`, `repairs.py` |
| whether UDP works at all | `udp_tests.py`, `initiation.py` |
| whether a direct path works while a relay is used | `path_probes.py` |
| relaying for other members | `relaying.py`, `shared_port.py` |
| round-trip time, loss and packet size | `meter.py`, `measured_paths.py`, `path_size.py` |
| what the host has to provide | `underlay.py` |
"""
