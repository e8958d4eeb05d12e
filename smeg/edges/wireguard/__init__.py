"""WireGuard interfaces, and their IPv6 addresses and routes.

    backends          chooses `kernel`, `userspace` (wireguard-go, by `uapi`) or `dry_run` (in memory)
    host_backend      what the two real backends share: the link, its addresses and its routes
    routes            the IPv6 routes in their tables, and the routing rules that lead there
    rtnetlink         the kernel's requests for all of that: `route_messages`, sent by `netlink`
    relay_offload     nftables: this host relays packets; `port` receives the others
    joined_packets    whether the kernel joins arriving packets, which that table has to know

Start with `host_backend.py`. All backends take the operations of `smeg/model/device.py`, and pass the same checks
(`tests/edges/backend_conformance.py`).
"""
