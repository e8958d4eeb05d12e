"""Finds relays of clients that are unsuitable for a peer, and asks the clients to choose others.

A relay is unsuitable if the peer reaches it only through a third peer with which the client has a direct tunnel.
Packets between the client and the peer are then dropped, because WireGuard accepts them from one tunnel only. So the
peer asks the client to choose another relay. If that does not help, the peer looks for another third peer.
"""

from __future__ import annotations

from math import inf

from msgspec import Struct, field

from smeg.backoff import Backoff
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.paths.agreements.context import PathContext
from smeg.paths.agreements.detours import Detours
from smeg.paths.agreements.path_messages import Kind, PathMessage
from smeg.schedule import Schedule

PAUSE = 5.0
"""Seconds that a client has to choose another relay and publish it. This time doubles with each request."""
LONGEST_PAUSE = 3600.0
AVOID_FOR = 3600.0
"""Seconds for which a client does not return to such a relay."""


class _Asked(Struct):
    """A client that was asked to choose another relay."""

    at: float = -inf
    paused_until: float = -inf
    pauses: Backoff = field(default_factory=lambda: Backoff(None, PAUSE, LONGEST_PAUSE, inf))


class UnfitRelays:
    def __init__(self, context: PathContext, detours: Detours) -> None:
        self._context = context
        self._detours = detours
        self._asked: dict[NodeKey, _Asked] = {}
        self._avoided: dict[NodeKey, float] = {}
        """If this node is a client: the relays that are unsuitable for a peer, and until when this node avoids them."""

    def used(self, client: NodeKey, now: float) -> list[Message]:
        """This peer exchanges packets with a client, or relays them. If they are lost, ask the client to choose another
        relay."""
        context = self._context
        their_relays = context.client_relays(client) if context.is_decrypted(client) else None
        third = context.detours.get(their_relays.relay) if their_relays is not None else None
        if (
            their_relays is None
            or third is None
            or not their_relays.carries_packets_of(third)
            or their_relays.carries_packets_of(context.own)
        ):
            return []
        self._asked = {key: asked for key, asked in self._asked.items() if now < asked.at + AVOID_FOR}
        asked = self._asked.setdefault(client, _Asked())
        if now < asked.paused_until:
            return []
        if asked.at > -inf:
            self._detours.leave(their_relays.relay, now)
        asked.at = now
        asked.paused_until = now + asked.pauses.failed(now)
        return context.send_via_relays(context.new_message(Kind.AVOID, client))

    def handle_request(self, message: PathMessage, now: float) -> None:
        """A peer cannot exchange packets with this client through the client's relay."""
        own_relays = self._context.client_relays(self._context.own)
        if own_relays is not None and self._context.is_live_peer(message.author):
            self._avoided[own_relays.relay] = now + AVOID_FOR

    def avoided(self, schedule: Schedule) -> frozenset[NodeKey]:
        self._avoided = {key: until for key, until in self._avoided.items() if not schedule.is_due(until)}
        return frozenset(self._avoided)
