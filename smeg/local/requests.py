"""The commands that a user can give to this node in one mesh, and the function that carries out each.

A function returns a `Change`, which `saving` writes, publishes and answers. If the command cannot be carried out, the
function raises `LocalError`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping

from smeg import messages as m
from smeg.core import Message
from smeg.errors import LocalError
from smeg.local import admins, evicting, granting, invitations, ipv4_setting, leaving
from smeg.local.arguments import Arguments
from smeg.local.behaviours import Behaviours
from smeg.local.joining import join_again
from smeg.local.profile_commands import change_profile
from smeg.local.saving import Change

CHANGES: Mapping[str, Callable[[Behaviours, Arguments], Change]] = {
    "invite": lambda node, arguments: invitations.invite(node.context, arguments),
    "list-tokens": lambda node, arguments: invitations.list_tokens(node.context),
    "cancel-token": lambda node, arguments: invitations.cancel_token(node.context, arguments),
    "evict": lambda node, arguments: evicting.evict(node.context, arguments),
    "grant": lambda node, arguments: granting.grant(node.context, node.renewing, arguments),
    "admin-list": lambda node, arguments: admins.list_admins(node.context),
    "admin-add": lambda node, arguments: admins.add_admin(node.context, arguments),
    "admin-remove": lambda node, arguments: admins.remove_admin(node.context, arguments),
    "root-use": lambda node, arguments: admins.use_root_key(node.context, arguments),
    "root-forget": lambda node, arguments: admins.set_root_key(node.context, None),
    "rules-apply": lambda node, arguments: node.rules.apply(arguments),
    "rules-confirm": lambda node, arguments: node.rules.confirm(),
    "rules-undo": lambda node, arguments: node.rules.undo(),
    "rules-remove": lambda node, arguments: node.rules.remove(),
    "set-ipv4": lambda node, arguments: ipv4_setting.set_ipv4(node.context, arguments),
    "put-alias": lambda node, arguments: change_profile(node.context, "put-alias", arguments),
    "put-description": lambda node, arguments: change_profile(node.context, "put-description", arguments),
    "set-service": lambda node, arguments: change_profile(node.context, "set-service", arguments),
    "delete-service": lambda node, arguments: change_profile(node.context, "delete-service", arguments),
    "add-static": lambda node, arguments: node.static_clients.add(arguments),
    "delete-static": lambda node, arguments: node.static_clients.delete(arguments),
    "rotate-key": lambda node, arguments: node.rekeying.rotate_key(arguments),
    "parting": lambda node, arguments: leaving.list_losses(node.context, arguments),
    "leave-mesh": lambda node, arguments: node.leaving.leave(),
}
COMMANDS = frozenset({*CHANGES, "test-ports"})
"""The commands that the Node actor passes on to a mesh. It passes `join-mesh` on only if this node is in that mesh."""
NEED_ALL_DOCUMENTS = frozenset(
    {"evict", "cancel-token", "grant", "admin-add", "admin-remove", "set-ipv4", "rules-apply", "rules-confirm"}
    | {"rules-undo", "rules-remove"}
)
"""The commands that list members, or replace what admins have signed. With a part of the documents, they would lock out
the members that are missing, or be based on a setting that is outdated."""
MAX_WAITING = 256
"""Requests that wait while the mesh's files are being written."""


class Requests:
    """Carries out the requests of users in the order of their arrival."""

    def __init__(self, behaviours: Behaviours) -> None:
        self._behaviours = behaviours
        self._context = behaviours.context
        self._waiting: deque[m.Request] = deque()

    def add(self, request: m.Request) -> list[Message]:
        if len(self._waiting) >= MAX_WAITING:
            error = LocalError("busy", "too many commands are waiting for the disk", "try again in a moment")
            return [m.Reply(request.ticket, problem=error.problem)]
        self._waiting.append(request)
        return []

    def run_waiting(self, now: float) -> list[Message]:
        """Carry out the requests until one has to wait for the disk. If the node is not active, all are refused."""
        context = self._context
        out: list[Message] = []
        while self._waiting and not (context.progress.active and context.saving.is_writing_files):
            request = self._waiting.popleft()
            try:
                out += self._run(request, now)
            except LocalError as error:
                out.append(m.Reply(request.ticket, problem=error.problem))
        return out

    def _run(self, request: m.Request, now: float) -> list[Message]:
        progress, saving = self._context.progress, self._context.saving
        if not progress.active:
            raise LocalError("mesh-not-ready", f"{saving.stored.name} is {progress.state.value}", "try again soon")
        if request.command in NEED_ALL_DOCUMENTS and self._context.directory.is_catching_up:
            message = f"this node is still receiving the documents of {saving.stored.name}"
            raise LocalError("mesh-not-ready", message, "try again in some seconds")
        node = self._behaviours
        # These two commands talk to other members, and send their own replies.
        if request.command == "test-ports":
            return node.role.test_ports(request, now)
        if request.command == "join-mesh":
            return join_again(node.context, node.role, node.alarms, node.contacts, request)
        if request.command not in CHANGES:
            raise LocalError("unknown-command", f"a mesh does not know the command {request.command!r}")
        saving.commit(CHANGES[request.command](node, request.arguments), request.ticket)
        return []
