"""The processor time that a simulated daemon needs for its work, in seconds of a whole core.

The figures are from release 5 on an AMD EPYC, and are rounded.

- A calm peer with 1,000 clients took 28 % of a core (`make bench ARGS='--part connections --size 1000'`). For each
  client it reads one datagram a second, hands it over, judges it, and sends one heartbeat over a connection. These
  0.28 ms are divided into the first four figures by the processor times of the daemon's threads. With an epoch every
  5 s the same peer took 33 to 45 %, which served as a check.
- A death cost a peer 15 ms and a join 17 to 23 ms (`--part changes`). Six actors listen to the one change, and seven to
  the other.
- At the start of a peer with 3,000 clients, the threads of libzmq took 7.8 s.

Left out are the start of the process, signatures, and all work that grows with the size of a message.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.core import Message

DISPATCH = 0.055e-3
"""Any message to an actor, also a `Tick`."""
VALIDATION = 0.05e-3
"""In addition, for each message of another node that an actor gets."""
DATAGRAM = 0.055e-3
"""Reading one datagram. Sending one is taken to cost the same."""
TRANSFER = 0.12e-3
"""Sending or reading one message over a connection."""
CHANGE = 2.5e-3
"""In addition, for each actor that gets other members or other states of members."""
HANDSHAKE = 2.6e-3
"""A new connection, at each end. A thread of libzmq does this work, beside the actors."""


def of_message(message: Message) -> float:
    """The cost for the actor that gets this message. The Gossip actor also pays for what it reads and sends."""
    match message:
        case m.Received():
            return DISPATCH + VALIDATION
        case m.HeartbeatsReceived():
            return DISPATCH + VALIDATION * len(message.senders)
        case m.MembersChanged() | m.LivenessChanged():
            return DISPATCH + CHANGE
    return DISPATCH
