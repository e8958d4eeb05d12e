"""The actors, and the two runtimes that run them.

An actor owns one core (`smeg/core.py`) or one piece of the outside world, and translates between it and messages. It
never calls another actor and never waits for one.

How an actor runs:

    base.py          what all actors share
    wiring.py        which actors receive which message
    address.py       what an actor sees of the others
    runtime.py       what an actor sees of its runtime
    threads.py       the runtime of the daemon: a thread for each actor, and one for all sockets and timers
    virtual.py       the runtime of the simulator: one thread, and virtual time

How the daemon starts, recovers and ends:

    program.py       the command line of `smeg-node`
    daemon.py        signals, and the parts that touch the real world
    node.py          the root actor, which decides what runs
    meshes.py        the life of each mesh
    supervision.py   which actors run, stop or have failed
    factory.py       constructs the actors
    environment.py   what differs between the daemon and the simulator
    config_file.py   finds and reads the configuration
    reloading.py     applies a changed configuration
    stop_order.py    stops the actors in stages

Each of the other files has one actor, or a part of one.
"""

from smeg import moved

moved.install()
