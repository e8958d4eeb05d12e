"""smegmesh: a WireGuard mesh that needs no server.

This package has the logic and, in `edges`, the code that touches the outside world. The package `actors` runs both. The
folders are layers: each one imports only from those below it.

    api, cli              programs that ask the daemon
    edges                 sockets, WireGuard, the disk, the resolver
    answers               status, events, metrics and graphs for people and programs
    liveness, local       the detection of dead members; this node's own part in a mesh
    host, paths           the plan of this host; agreements with single members on a path
    rules, tunnels        who may reach whom; whether tunnels answer, and relaying
    names, routing        the DNS zone; routes between meshes
    membership            the members of a mesh
    device                the plan of an interface
    config, messages      the configuration file; all messages between actors
    model                 the values in the messages
    documents             the documents that nodes sign

`docs/architecture.md` is the place to start.
"""

from smeg import moved

__version__ = "1.3.0"

moved.install()
