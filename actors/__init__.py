"""The actors, and the two runtimes that run them.

An actor owns one core (`smeg/core.py`) or one piece of the outside world, and translates between it and messages. It
never calls another actor and never waits for one.

Each actor is a module or, if it has parts, a package. `program.py` and `daemon.py` start the daemon, and
`node/actor.py` starts its actors.

A heartbeat arrives in a running daemon:

1. The runtime (`runtimes/threads.py`) finds the heartbeats' UDP socket readable, and wakes the Gossip actor.
2. That actor authenticates the datagram (`gossip/heartbeats.py`), and returns a `Received`. `runtimes/base.py` sends
   it to the receivers that `runtimes/wiring.py` names.
3. On its own thread, the Heartbeat actor of that mesh passes the message to its core. The core's output is routed in
   the same way, and the runtime wakes the actor again at the core's next deadline.

In the simulator, `runtimes/virtual.py` does the same on one thread, in virtual time.
"""

from smeg.compat import import_hook

import_hook.install()
