"""The parts of the transport tests that need a process of their own."""

from __future__ import annotations

import os
import random
import time
from itertools import pairwise

import zmq

from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, new_secret
from smeg.edges.gossip.events import Reason
from smeg.edges.gossip.limits import Limits
from smeg.edges.gossip.transport import Transport
from smeg.schedule import Schedule, act_until_settled


def reasons_of_failed_dials(hosts: list[str]) -> dict[str, Reason]:
    transport = Transport(
        Secret(bytes(31) + bytes([8])),
        "*",
        0,
        Limits(connect_timeout=30.0, min_hello_reply_wait=30.0),
        random.Random(1),
    )
    for place, host in enumerate(hosts, 1):
        transport.dial(place.to_bytes(32, "big"), (Endpoint(host, 5),), time.monotonic())
    reasons = {}
    while len(reasons) < len(hosts):
        zmq.zmq_poll([(transport.descriptor(), zmq.POLLIN)], 10)
        # While the test waits for another node, the refusing node is dialled again and refuses again.
        for event in [*transport.receive(time.monotonic()).events, *transport.act(Schedule(time.monotonic()))]:
            reasons.setdefault(event.endpoint.host, event.reason)
    return reasons


def waits_without_routes() -> list[float]:
    """The seconds from each of two failed attempts to the next one."""
    transport = Transport(new_secret(os.urandom), "*", 0, Limits(), random.Random(1))
    transport.dial(bytes(range(32)), (Endpoint("2001:db8::1", 5), Endpoint("192.0.2.1", 5)), 0.0)
    times = [0.0]
    for _ in range(2):
        (failure,), deadline = act_until_settled(transport.act, times[-1])
        assert failure.reason is Reason.UNREACHABLE
        times.append(deadline)
    return [later - sooner for sooner, later in pairwise(times)]
