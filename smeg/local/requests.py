"""The commands that a user can give to this node in one mesh, and the function that carries out each.

A command that changes something is answered when the change is on disk. If it cannot be carried out, its function
raises `LocalError`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from smeg import messages as m
from smeg.core import Message
from smeg.local import (
    admins,
    evicting,
    granting,
    invitations,
    ipv4_setting,
    joining,
    leaving,
    mesh_rules,
    own_role,
    profile_commands,
)
from smeg.local.contacts import StoredContacts
from smeg.local.context import Arguments, MeshContext, Signed
from smeg.local.membership_alarms import MembershipAlarms
from smeg.local.rekeying import Rekeying
from smeg.local.renewing import Renewing
from smeg.local.static_client_host import StaticClientHost
from smeg.model.static_clients import COMMANDS as STATIC_COMMANDS

Handler = Callable[[m.Request, float], list[Message]]
"""Takes a request and the time, and returns the messages to send."""

SIMPLE_COMMANDS: Mapping[str, Callable[[MeshContext, Arguments], Signed]] = {
    "invite": invitations.invite,
    "list-tokens": invitations.list_tokens,
    "cancel-token": invitations.cancel_token,
    "admin-list": admins.list_admins,
    "admin-add": admins.add_admin,
    "admin-remove": admins.remove_admin,
    ipv4_setting.COMMAND: ipv4_setting.set_ipv4,
    leaving.COMMAND: leaving.list_losses,
}
"""The commands that only answer, or sign documents and answer."""


def command_handlers(
    context: MeshContext,
    *,
    alarms: MembershipAlarms,
    contacts: StoredContacts,
    leave: leaving.Leaving,
    rekeying: Rekeying,
    renewing: Renewing,
    role: own_role.OwnRole,
    rules: mesh_rules.MeshRules,
    static_clients: StaticClientHost,
) -> Mapping[str, Handler]:
    def run_simple_command(request: m.Request, now: float) -> list[Message]:
        documents, answer = SIMPLE_COMMANDS[request.command](context, request.arguments)
        return context.saving.save_as_admin(documents, now, m.Reply(request.ticket, answer))

    return {
        **dict.fromkeys(SIMPLE_COMMANDS, run_simple_command),
        "evict": partial(evicting.evict, context),
        "grant": partial(granting.grant, context, renewing),
        "join-mesh": partial(joining.join_again, context, alarms, contacts),
        "leave-mesh": leave.leave,
        "rotate-key": rekeying.rotate_key,
        own_role.TEST: role.test_ports,
        **dict.fromkeys(("root-use", "root-forget"), partial(admins.change_root_key, context)),
        **dict.fromkeys(mesh_rules.COMMANDS, rules.handle),
        **dict.fromkeys(profile_commands.COMMANDS, partial(profile_commands.change_profile, context)),
        **dict.fromkeys(STATIC_COMMANDS, static_clients.change),
    }
