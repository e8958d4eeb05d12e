"""The actors, and the two runtimes that run them.

An actor owns one core (`smeg/core.py`) or one piece of the outside world, and translates between it and messages. It
never calls another actor and never waits for one.

    base.py                  what all actors share
    wiring.py                which actors listen to which message
    address.py, runtime.py   what an actor sees of the others, and of its runtime
    threads.py, poller.py    the runtime of the daemon: a thread for each actor, and one for all sockets and timers
    virtual.py               the runtime of the simulator: one thread, and virtual time
    environment.py           what differs between the daemon and the simulator
    node.py                  the root actor: starts, supervises and stops the others
    factory.py, supervision.py, mesh_supervision.py, meshes.py, reloading.py
                             the parts of the root actor
    device.py                one WireGuard interface; its logic is in `smeg/device` and `smeg/tunnels`
    daemon.py                `smeg-node`

Start with `base.py` and `wiring.py`. `docs/actors.md` lists the messages of each actor.
"""
