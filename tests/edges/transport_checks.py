"""The parts of the transport tests that need a process of their own."""

import os
import random
import select
import socket
import time
from itertools import pairwise

import zmq

from actors.gossip.edges.events import Reason
from actors.gossip.edges.limits import Limits
from actors.gossip.edges.transport import Transport
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import Secret, new_secret
from smeg.edges.system.sockets import family_of
from smeg.util.schedule import Schedule, act_until_settled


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


def greeted_connections(server_host: str, rounds: list[list[str]]) -> list[list[bool]]:
    """Connect from each address in turn, and say which connections the listener greets. Each round has a period of
    the throttle to itself, in which one source may open two connections, and all unblocked ones together two."""
    transport = Transport(
        new_secret(os.urandom), "*", 0, Limits(max_accepts=2, max_accepts_per_source=2), random.Random(1)
    )
    results, kept = [], []
    for now, sources in enumerate(rounds):
        results.append([])
        act_until_settled(transport.act, 2.0 * now)
        for source in sources:
            kept.append(tcp := socket.socket(family_of(source), socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
            tcp.bind((source, 0))
            tcp.connect_ex((server_host, transport.port))
            # On loopback, the kernel has accepted or dropped the SYN within microseconds, and repeats it after 1 s.
            results[-1].append(bool(select.select([], [tcp], [], 0.2)[1]))
            while results[-1][-1] and not select.select([tcp], [], [], 0.01)[0]:
                transport.receive(2.0 * now)
            if not results[-1][-1]:
                kept.pop().close()
    for tcp in kept:  # Open connections are not affected.
        tcp.sendall(b"junk")
    while transport.counters()["connections-cut"] < len(kept):
        select.select([transport.descriptor()], [], [], 0.01)
        transport.receive(2.0 * now)
    return results
