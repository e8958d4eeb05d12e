"""The commands that a user can give to this node in one mesh, and the function that carries out each.

A function takes the arguments and returns a `Change`, which `saving` writes, publishes and answers. If the command
cannot be carried out, the function raises `LocalError`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from functools import partial

from smeg import messages as m
from smeg.core import Message
from smeg.errors import LocalError
from smeg.local import admins, evicting, granting, invitations, ipv4_setting, leaving, own_role, profile_commands
from smeg.local.arguments import Arguments
from smeg.local.contacts import StoredContacts
from smeg.local.context import MeshContext
from smeg.local.joining import join_again
from smeg.local.membership_alarms import MembershipAlarms
from smeg.local.mesh_rules import MeshRules
from smeg.local.rekeying import Rekeying
from smeg.local.renewing import Renewing
from smeg.local.saving import Change
from smeg.local.static_client_host import StaticClientHost

MAX_WAITING = 256
"""requests that wait while the mesh's files are being written."""


class Requests:
    """Carries out the requests of users in the order of their arrival."""

    def __init__(
        self,
        context: MeshContext,
        *,
        alarms: MembershipAlarms,
        contacts: StoredContacts,
        leave: leaving.Leaving,
        rekeying: Rekeying,
        renewing: Renewing,
        role: own_role.OwnRole,
        rules: MeshRules,
        static_clients: StaticClientHost,
    ) -> None:
        self._context = context
        self._waiting: deque[m.Request] = deque()
        self._commands: Mapping[str, Callable[[Arguments], Change]] = {
            "invite": partial(invitations.invite, context),
            "list-tokens": partial(invitations.list_tokens, context),
            "cancel-token": partial(invitations.cancel_token, context),
            "evict": partial(evicting.evict, context),
            "grant": partial(granting.grant, context, renewing),
            "admin-list": partial(admins.list_admins, context),
            "admin-add": partial(admins.add_admin, context),
            "admin-remove": partial(admins.remove_admin, context),
            "root-use": partial(admins.use_root_key, context),
            "root-forget": partial(admins.forget_root_key, context),
            "rules-apply": rules.apply,
            "rules-confirm": rules.confirm,
            "rules-undo": rules.undo,
            "rules-remove": rules.remove,
            "set-ipv4": partial(ipv4_setting.set_ipv4, context),
            "add-static": static_clients.add,
            "delete-static": static_clients.delete,
            "rotate-key": rekeying.rotate_key,
            "parting": partial(leaving.list_losses, context),
            "leave-mesh": leave.leave,
            **{name: partial(profile_commands.change_profile, context, name) for name in profile_commands.COMMANDS},
        }
        self._network_commands: Mapping[str, Callable[[m.Request, float], list[Message]]] = {
            "join-mesh": partial(join_again, context, role, alarms, contacts),
            "test-ports": role.test_ports,
        }
        """These commands talk to other members. They return the messages to send, and reply by themselves."""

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
        if request.command in self._network_commands:
            return self._network_commands[request.command](request, now)
        if request.command not in self._commands:
            raise LocalError("unknown-command", f"a mesh does not know the command {request.command!r}")
        saving.commit(self._commands[request.command](request.arguments), request.ticket)
        return []
