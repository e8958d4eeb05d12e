"""Selects the path to each member (direct, relayed or over TCP), and computes the interface. Begin with `choice.py`.

A user copies a file to a member behind NAT:

1. `choice.py` takes the default path, a relay that every node derives from the member list (`derived_paths.py`).
2. `actors/wireguard_device/probing/traffic.py` notices the packets, and `actors/paths/direct_paths.py` agrees with the
   member on hole punching.
3. A probe is answered. `member_endpoints.py` notes where, and both ends agree to switch.
4. `choice.py` now takes the direct path, and `desired_state.py` gives the member's tunnel that endpoint.

`relays.py` and `nearest_relay.py` choose a client's relay. `address_book.py` finds the members' gossip endpoints.
"""
