"""Models the CPU time of a simulated daemon's work, in seconds of one core.

The figures were measured on an AMD EPYC, and are rounded.
- A peer with 1,000 idle clients used 28 % of a core (`make bench ARGS='--part connections --size 1000'`). For each
  client and second it reads one datagram, dispatches it, validates it, and sends one heartbeat over a connection. These
  0.28 ms are split into the first four constants by the CPU times of the daemon's threads. As a cross-check, the same
  peer used 33 to 45 % with a roll call every 5 s.
- A member's failure cost a peer 15 ms, and a join 17 to 23 ms (`--part changes`). Six actors subscribe to the first
  change, and seven to the second.
- At the start of a peer with 3,000 clients, the handshakes used 7.8 s.

The model omits process startup, signatures, and all work that grows with the size of a message.
"""

from smeg import messages as m

DISPATCH = 0.055e-3
"""Delivering any message to an actor, including a `Tick`."""
VALIDATION = 0.05e-3
"""The additional cost of a message from another node."""
DATAGRAM = 0.055e-3
"""Reading one datagram. Sending one is taken to cost the same."""
TRANSFER = 0.12e-3
"""Sending or reading one message over a connection."""
CHANGE = 2.5e-3
"""The additional cost of a membership or liveness change, for each actor that receives it."""
HANDSHAKE = 2.6e-3
"""A new connection, at each end. The model runs it beside the actors, but in a daemon the Gossip actor does it."""


def of_message(message: object) -> float:
    """The cost for the actor that gets this message. The Gossip actor also pays for what it reads and sends."""
    match message:
        case m.Received():
            return DISPATCH + VALIDATION
        case m.HeartbeatsReceived():
            return DISPATCH + VALIDATION * len(message.senders)
        case m.MembersChanged() | m.LivenessChanged():
            return DISPATCH + CHANGE
    return DISPATCH
