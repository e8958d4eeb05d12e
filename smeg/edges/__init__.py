"""The outside world: sockets, WireGuard, the disk, and this host.

Nothing else in `smeg`, save `cli` and `api`, has a clock, a socket, a thread or a file. An edge carries things out and
decides as little as possible; what there is to decide is in the pure folders.

    host_setup   everything else that the meshes need on this host
    gossip       the ZeroMQ sockets between nodes
    wireguard    the interface, in the kernel or as a process of its own
    disk         the state folder
    serving      control socket, DNS, metrics
    system       addresses, host names, sysctls, hooks
"""
