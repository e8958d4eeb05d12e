"""The role of this node in its mesh. Its user chooses it, or leaves it to the others, who test whether they can dial
this node. The certificate may allow less.

The role goes into the record, and `smeg.model.members` decides whether the mesh follows it. If the record does not show
the reason for the role, `RoleFound` does.
"""

from __future__ import annotations

from smeg import messages as m
from smeg.core import Message
from smeg.documents.certificates import Role
from smeg.errors import RemoteError
from smeg.local.context import MeshContext
from smeg.local.dial_backs import DialBacks
from smeg.local.reachability import Dialability, Reachability
from smeg.local.settings import RoleSetting
from smeg.schedule import Schedule
from smeg.wire import Word

TEST = "test-ports"
"""The command with which a user asks whether other members reach this node."""


class OwnRole:
    def __init__(self, context: MeshContext) -> None:
        self._mesh = context.mesh
        self._publishing = context.publishing
        self._reachability = Reachability(context.mesh, context.directory.own, context.random, context.entropy)
        self._dial_backs = DialBacks(context.mesh)
        self._reported = m.RoleFound(context.mesh, 0, "")
        self._can_be_tested = False
        self._resumed = False
        """Whether the result from before this start was taken over. It holds until a new test contradicts it."""

    def begin(self, backend: str) -> None:
        """`backend` is the kind of interface that was made."""
        # In a dry run there is no interface that could answer.
        self._can_be_tested = backend != "dry-run"

    def update(self, message: Message, now: float) -> None:
        match message:
            case m.MembersChanged():
                self._dial_backs.update(message)
                self._reachability.update(message, now)
            case m.LivenessChanged() | m.LinesMeasured():
                self._reachability.update(message, now)
            case m.SelfConfigured() | m.PortsOpened():
                self._reachability.moved(now)

    def handle(self, message: m.Received | m.DialledBack, now: float) -> list[Message]:
        if isinstance(message, m.DialledBack):
            return self._dial_backs.report_result(message)
        try:
            if message.payload[:1] == Word.TRY.value:
                return self._dial_backs.start_test(message, now)
            self._reachability.answered(message, now)
        except RemoteError:
            pass
        return []

    def test_ports(self, request: m.Request, now: float) -> list[Message]:
        """Have other members send packets to this node, and answer with what arrived."""
        return self._reachability.test(request.ticket, now)

    def poll(self, schedule: Schedule) -> list[Message]:
        return self._reachability.poll(schedule)

    def decide(self) -> list[Message]:
        """Update the role of an active node. Called before the record is written."""
        publishing, reachability = self._publishing, self._reachability
        may_be_peer = publishing.writer.certified.role is Role.PEER
        if not self._resumed:
            self._resumed, reachability.dialability = True, Dialability(publishing.settings.unreachable_by)
            reachability.address = publishing.settings.translated
        is_automatic = self._can_be_tested and publishing.settings.role == RoleSetting.AUTO
        # A node with devices stays a peer. They can connect only to this node, and may be on its own network.
        reachability.active = may_be_peer and is_automatic and not publishing.has_static_clients
        if is_automatic:
            publishing.set_reachability(reachability.reason if reachability.active else "", reachability.address)
        why = self._why(may_be_peer)
        if why == self._reported.why:
            return []
        self._reported = m.RoleFound(self._mesh, self._reported.version + 1, why)
        return [self._reported]

    def _why(self, may_be_peer: bool) -> str:
        """The reason for the role, if the record does not show it."""
        is_automatic = self._publishing.settings.role == RoleSetting.AUTO
        if not may_be_peer or not is_automatic or self._publishing.writer.role is Role.CLIENT:
            return ""
        if self._publishing.has_static_clients:
            return "devices connect to it"
        if self._reachability.last_outcome == "":
            return "others can dial it"
        return "it is not known yet whether others can dial it"
