"""Makes direct tunnels with members that cannot be dialled, while packets are exchanged with them.

The members that pass on the messages of the two see where the packets of each come from, and tell the other. Both ends
then send there, and so open their NATs to each other. Before the tunnel has shaken hands, and after it has ended,
packets take the derived path.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.model.members import Members
from smeg.paths.context import PathContext
from smeg.paths.member_backoffs import MemberBackoffs
from smeg.paths.path_messages import Kind, PathMessage, candidate_endpoints
from smeg.schedule import Schedule

KEEP_WHILE_PRUNED = 10.0
"""Seconds for which a tunnel in use is kept although its other end is thought dead. After a partition, live members are
reported dead until they have heard the report and refuted it."""
AGREEMENT_TIMEOUT = 5.0
"""Seconds that the other end has to answer, by way of up to two relays."""
PROBE_TIMEOUT = 8.0
"""Seconds that a tunnel has to shake hands once both ends send."""
CONFIRM_INTERVAL = 1.0
"""Seconds between two requests whether the other end still has the tunnel of an earlier daemon. A request may be
lost."""
IDLE_TIMEOUT = 600.0
"""Seconds without packets between the two after which a tunnel is given up."""
PAUSE, LONGEST_PAUSE = 10.0, 3600.0
"""Seconds before a tunnel that failed is tried again, and the upper limit of this time. It doubles each time. The first
attempt may fail because the relays do not know yet where packets come from. Some NATs never let packets through."""
MAX_DIRECT_PATHS = 32


@dataclass(slots=True)
class DirectPath:
    request_number: int = 0
    """The number of the last message that this end wrote about the tunnel."""
    endpoints: tuple[Endpoint, ...] = ()
    """The endpoints where the other end may be. Empty until it has agreed."""
    used_at: float = 0.0
    in_use: bool = False
    """Whether packets between the two take the tunnel."""
    switch_requested: bool = False
    """Whether the other end was asked to use the tunnel from now on."""
    fails_at: float = 0.0
    """When the tunnel is given up, unless it has shaken hands or the other end has confirmed that it still has it."""
    confirm_at: float | None = None
    """When to ask again whether the other end still has the tunnel. None if that is known."""
    pruned_since: float | None = None
    """Since when the other end has been thought dead."""

    def ends_at(self) -> float:
        """When the tunnel ends if nothing more happens."""
        if self.pruned_since is not None:
            return self.pruned_since + KEEP_WHILE_PRUNED
        return self.used_at + IDLE_TIMEOUT if self.in_use and self.confirm_at is None else self.fails_at


class DirectPaths:
    def __init__(self, context: PathContext) -> None:
        self._context = context
        self._paths: dict[NodeKey, DirectPath] = {}
        self._pauses = MemberBackoffs(PAUSE, LONGEST_PAUSE)

    def hops(self) -> dict[NodeKey, NodeKey]:
        return {key: key for key, path in sorted(self._paths.items()) if path.in_use}

    def dialled(self) -> dict[NodeKey, tuple[Endpoint, ...]]:
        """The members with which there is a tunnel, and the endpoints where they may be."""
        return {key: path.endpoints for key, path in sorted(self._paths.items()) if path.endpoints}

    def resume(self, dialled: Mapping[NodeKey, tuple[Endpoint, ...]], now: float) -> None:
        """An earlier daemon had these tunnels. They stay in use, and the other ends are asked whether they still have
        them."""
        for key, endpoints in dialled.items():
            if key not in self._paths and len(self._paths) < MAX_DIRECT_PATHS:
                self._paths[key] = DirectPath(
                    0, endpoints, now, in_use=True, fails_at=now + PROBE_TIMEOUT, confirm_at=now
                )

    def has_path(self, key: NodeKey) -> bool:
        return key in self._paths

    def used(self, key: NodeKey, now: float) -> list[Message]:
        """Packets are exchanged with this member: ask for a tunnel if one is possible."""
        context, own_relays = self._context, self._context.client_relays(self._context.own)
        if key in self._paths:
            self._paths[key].used_at = now
            return []
        if own_relays is None and not context.has_no_relay:
            return []
        has_tunnel = own_relays is not None and (
            own_relays.carries_packets_of(key) if context.is_decrypted(key) else key in own_relays.all()
        )
        if has_tunnel or key in context.pruned or len(self._paths) >= MAX_DIRECT_PATHS or now < self._pauses.until(key):
            return []
        if context.members[key].role is Role.CLIENT and key < context.own and not context.is_on_same_lan(key):
            # Of two clients, only the one with the lower key asks. In the same network both ask: while no relay
            # answers, no packet arrives, so the other end does not know that a path is needed.
            return []
        message = context.new_message(Kind.DIAL, key)
        self._paths[key] = DirectPath(message.number, fails_at=now + AGREEMENT_TIMEOUT)
        return context.send_via_relays(message)

    def end_rekeyed(self, members: Members) -> None:
        """End the tunnels with members that have a new WireGuard key. They have started again without any tunnels.
        `members` is the new list."""
        for key in list(self._paths):
            before, after = self._context.members.get(key), members.get(key)
            if before is not None and after is not None and before.certified.wireguard != after.certified.wireguard:
                del self._paths[key]

    def end(self) -> list[Message]:
        """This node's interface is about to be removed. Ask the others to use the derived path, so that it works as
        soon as the interface is back."""
        return [out for key, path in self._paths.items() if path.in_use for out in self._announce_end(key)]

    def _announce_end(self, key: NodeKey) -> list[Message]:
        return self._context.send_via_relays(self._context.new_message(Kind.DERIVED, key))

    def act(self, schedule: Schedule) -> list[Message]:
        """Switch to tunnels that have shaken hands, and give up those that do not or are idle."""
        context, now, out = self._context, schedule.now, list[Message]()
        for key, path in list(self._paths.items()):
            if key not in context.pruned:
                path.pruned_since = None
            elif path.pruned_since is None:
                path.pruned_since = now
            expired = schedule.is_due(path.ends_at())
            fails = key in context.silent or key in context.small_packets_only if path.in_use else expired
            if key not in context.members or (key in context.pruned and (not path.in_use or expired)):
                del self._paths[key]
            elif fails or expired:
                out += self._announce_end(key) if path.in_use else []
                del self._paths[key]
                if fails:
                    self._pauses.failed(key, now)
            elif schedule.is_due(path.confirm_at):
                message = context.new_message(Kind.DIRECT, key)
                path.request_number, path.confirm_at = message.number, now + CONFIRM_INTERVAL
                out += context.send_via_relays(message)
            elif not path.in_use and not path.switch_requested and key in context.direct_works and context.own < key:
                message = context.new_message(Kind.DIRECT, key)
                path.request_number, path.switch_requested = message.number, True
                out += context.send_via_relays(message)
        return out

    def _open(self, path: DirectPath, message: PathMessage, now: float) -> None:
        """The author of this message sends to the endpoints of this node. Send to those where the author may be. They
        include those that it publishes, if it can be dialled."""
        published = self._context.members[message.author].record.wireguard
        path.endpoints = tuple(dict.fromkeys((*candidate_endpoints(message, self._context.own_endpoints), *published)))
        path.used_at, path.fails_at = now, now + PROBE_TIMEOUT
        self._paths[message.author] = path

    def _use(self, key: NodeKey, path: DirectPath) -> None:
        """Packets take this tunnel from now on."""
        path.in_use, path.confirm_at = True, None
        self._pauses.succeeded(key)

    def handle_request(self, message: PathMessage, now: float) -> list[Message]:
        """The other end wants to make a tunnel, to switch to it, or to end it."""
        key, path = message.author, self._paths.get(message.author)
        match message.kind:
            case Kind.DIAL:
                if path is None and len(self._paths) >= MAX_DIRECT_PATHS:
                    return []
                self._open(path or DirectPath(), message, now)
            case Kind.DIRECT:
                # It is enough that one end has seen the handshake. This end may see it a moment later.
                if path is None:
                    # The other end still counts on a tunnel that has ended here, for example because it was restarted.
                    return self._announce_end(key)
                self._use(key, path)
            case _:
                self._paths.pop(key, None)
        return self._context.send_via_relays(self._context.agreement(message))

    def handle_agreement(self, message: PathMessage, now: float) -> None:
        path = self._paths.get(message.author)
        if path is None or path.request_number != message.number:
            return
        path.confirm_at = None
        if not path.endpoints:
            self._open(path, message, now)
        elif path.switch_requested:
            self._use(message.author, path)
