"""The actors, and the two runtimes that run them.

An actor owns one core (`smeg/core.py`) or one piece of the outside world, and translates between it and messages. It
never calls another actor and never waits for one.

Each actor has one file in this folder. Beside these are the program, `runtimes/`, `node_parts/` with the parts of Node,
and `parts/` with the parts of other actors.

A heartbeat arrives in a running daemon (`program.py`, `daemon.py`), whose actors `node.py` has started:

1. The runtime (`runtimes/threads.py`) finds a socket readable, and wakes the Gossip actor (`gossip.py`).
2. That reads the heartbeat, and returns a `Received`. `runtimes/base.py` sends it to the receivers that
   `runtimes/wiring.py` names.
3. On its own thread, the Heartbeat actor of that mesh hands the message to its core. What the core returns is sent on
   in the same way, and the runtime wakes the actor again at the core's next deadline.

In the simulator, `runtimes/virtual.py` does the same on one thread, in virtual time.
"""

from smeg import moved

moved.install()
