"""Heartbeats in the Gossip actor: it sends them as datagrams where these arrive, and reads the datagrams of others."""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from smeg import messages as m
from smeg.allowance import TokenBucket
from smeg.edges.gossip.beat_datagrams import BeatDatagrams
from smeg.edges.gossip.dial_back import Resolve
from smeg.edges.gossip.sealed_beats import name_of
from smeg.edges.gossip.transport import Transport
from smeg.errors import RemoteError
from smeg.membership.switchboard import ConnectionTarget, Switchboard
from smeg.schedule import Schedule
from smeg.wire import PayloadKind, unpack

HEARTBEAT = m.Channel.HEARTBEAT
READS_A_SECOND = 20
"""If datagrams come more often, they are left waiting for a moment and read together. To wake the threads for each
datagram costs several times as much as the heartbeat in it."""


class Beats:
    """Times are monotonic seconds."""

    def __init__(self, switchboard: Switchboard) -> None:
        self._switchboard = switchboard
        self._datagrams = BeatDatagrams()
        self.descriptor = self._datagrams.descriptor
        self.counts = self._datagrams.counts
        self._reads = TokenBucket(READS_A_SECOND, READS_A_SECOND)
        self.paused_until: float | None = None
        """None unless datagrams are left waiting. The owner has to call `act` at this time."""

    def close(self) -> None:
        self._datagrams.close()

    def intercept(self, message: m.Received, transport: Transport, address: str, now: float) -> bool:
        """Handle a message that came over a connection, if it is about datagrams. Returns whether no other actor
        needs it. `address`: where this daemon listens."""
        kind = message.payload[:1]
        if kind == PayloadKind.BEAT.value:
            for offer in self._datagrams.offer(message.curve, (address, transport.port), now):
                transport.send(message.curve, message.mesh, HEARTBEAT.value, offer)
        if kind in (PayloadKind.UDP_BEAT_OFFER.value, PayloadKind.UDP_BEAT_ACK.value, PayloadKind.UDP_BEAT_SHORT.value):
            with suppress(RemoteError):
                self._datagrams.negotiate(message.curve, *unpack(message.payload))
            return True
        if kind == PayloadKind.PING.value:
            self._datagrams.pinged(message.curve, now)
        return False

    def read(self, transport: Transport, now: float) -> list[m.Received]:
        """The heartbeats in all datagrams that have arrived. Empty during a pause."""
        if self.paused_until is not None:
            return []
        found = []
        for curve, beats, answer in self._datagrams.receive():
            transport.mark_used(curve, now)
            meshes = {name_of(mesh): mesh for mesh, _ in self._switchboard.members_with(curve)}
            in_meshes = [(meshes[name], beat) for name, beat in beats if name in meshes]
            found += [self._switchboard.receive(curve, mesh, HEARTBEAT.value, beat) for mesh, beat in in_meshes]
            if answer is not None and in_meshes:
                transport.send(curve, in_meshes[0][0], HEARTBEAT.value, answer)
        if found and not self._reads.take(now):
            self.paused_until = now + 1 / READS_A_SECOND
            self._datagrams.set_reported(False)
        return found

    def act(self, schedule: Schedule) -> None:
        if schedule.is_due(self.paused_until):
            self.paused_until = None
            self._datagrams.set_reported(True)

    def send(
        self, target: ConnectionTarget, message: m.Spread, transport: Transport, resolve: Resolve, now: float
    ) -> bool:
        """If this is a heartbeat, try to send it as a datagram. Returns whether that was done."""
        if message.payload[:1] != PayloadKind.BEAT.value:
            return False
        endpoints = partial(resolve, target.endpoints, now)
        if not self._datagrams.send(target.curve, message.mesh, message.payload, endpoints, now):
            return False
        transport.mark_used(target.curve, now)
        return True

    def disconnected(self, curve: bytes) -> None:
        """A connection with the holder of this CURVE key has ended."""
        self._datagrams.forget(curve)
