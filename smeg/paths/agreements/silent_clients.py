"""Makes a client test the tunnel with its relay when another member's packets do not reach it.

A client that sends nothing through that tunnel cannot notice that it is broken, because keepalives get no answer. So a
member that gets no answer from the client sends it `SILENT` by gossip, and the client restarts the tunnel. If that
fails, the tunnel counts as silent there, too, and the client takes another relay or TCP.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.core import Message
from smeg.documents.keys import NodeKey
from smeg.paths.agreements.context import PathContext
from smeg.paths.agreements.member_backoffs import MemberBackoffs
from smeg.paths.agreements.path_messages import Kind, PathMessage

RESTART_INTERVAL = 10.0
"""The shortest time in seconds between two restarts of a tunnel, however many members ask."""


class SilentClients:
    def __init__(self, context: PathContext) -> None:
        self._context = context
        self._notified: set[NodeKey] = set()
        self._pauses = MemberBackoffs(RESTART_INTERVAL, RESTART_INTERVAL)

    def notify(self) -> list[Message]:
        """Send one message to each living client that has stopped answering."""
        context = self._context
        clients = set()
        for key in {*context.silent, *context.silent_through_relay} - context.pruned:
            relays = context.client_relays(key)
            # A direct path that fails says nothing about the client's relays.
            if relays is not None and (key in context.silent_through_relay or context.own in relays.all()):
                clients.add(key)
        new = sorted(clients - self._notified)
        self._notified = clients
        return [out for key in new for out in context.send_via_relays(context.new_message(Kind.SILENT, key))]

    def handle_request(self, message: PathMessage, now: float) -> list[Message]:
        """Restart the tunnel with this client's relay. If the author is another of its relays, restart that one too."""
        context = self._context
        relays = context.client_relays(context.own)
        if relays is None:
            return []
        out: list[Message] = []
        for peer in sorted({relays.relay, message.author} & relays.all()):
            if peer not in context.silent and now >= self._pauses.until(peer):
                self._pauses.failed(peer, now)
                out.append(m.RestartTunnel(context.mesh, context.members[peer].certified.wireguard))
        return out
