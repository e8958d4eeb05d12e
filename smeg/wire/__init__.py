"""Defines the bytes that nodes send to each other, and the ports that they need (`ports.py`).

`payloads.py` frames gossip, whose version is in `versions.py`. `heartbeat.py`, `code_queries.py`, `own_pings.py` and
`wireguard.py` each describe one kind of packet. Signed documents are in `smeg/documents/`.
"""
