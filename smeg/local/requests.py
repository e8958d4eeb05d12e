"""The commands that a user can give to this node in one mesh, and the function that carries out each.

A command that changes something is answered when the change is on disk.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from smeg import messages as m
from smeg.core import Message
from smeg.local import ipv4_setting, joining, mesh_rules, own_role, profile_commands, root_key
from smeg.local.admins import COMMANDS as ADMIN_COMMANDS
from smeg.local.admins import Admins, Signed
from smeg.local.authority import Authority
from smeg.local.contacts import StoredContacts
from smeg.local.directory import MemberDirectory
from smeg.local.evicting import Evicting
from smeg.local.granting import Granting
from smeg.local.invitations import Invitations
from smeg.local.leaving import COMMAND as LIST_LOSSES
from smeg.local.leaving import Leaving, list_losses
from smeg.local.membership_alarms import OwnStanding
from smeg.local.publishing import Publishing
from smeg.local.rekeying import Rekeying
from smeg.local.renewing import Renewing
from smeg.local.saving import Saving
from smeg.local.static_client_host import StaticClientHost
from smeg.model.static_clients import COMMANDS as STATIC_COMMANDS

Handler = Callable[[m.Request, float], list[Message]]
"""Takes a request and the time, and returns the messages to send. Raises `LocalError`."""


def command_handlers(
    *,
    admins: Admins,
    authority: Authority,
    contacts: StoredContacts,
    directory: MemberDirectory,
    invitations: Invitations,
    leaving: Leaving,
    publishing: Publishing,
    rekeying: Rekeying,
    renewing: Renewing,
    role: own_role.OwnRole,
    rules: mesh_rules.MeshRules,
    saving: Saving,
    standing: OwnStanding,
    static_clients: StaticClientHost,
) -> Mapping[str, Handler]:
    def set_ipv4(request: m.Request) -> Signed:
        return ipv4_setting.set_ipv4(authority.mesh, str(request.arguments.get("range", "")), directory, authority)

    return {
        "invite": invitations.invite,
        "list-tokens": invitations.list_tokens,
        "cancel-token": invitations.cancel,
        "join-mesh": partial(joining.join_again, standing, contacts, publishing, saving),
        "evict": Evicting(directory, authority, admins, static_clients, saving).evict,
        "grant": Granting(directory, authority, renewing, saving).grant,
        "rotate-key": rekeying.rotate_key,
        "leave-mesh": leaving.leave,
        LIST_LOSSES: partial(list_losses, directory, admins, authority),
        own_role.TEST: role.test_ports,
        ipv4_setting.COMMAND: partial(_sign_and_publish, saving, set_ipv4),
        **dict.fromkeys(ADMIN_COMMANDS, partial(_sign_and_publish, saving, admins.handle)),
        **dict.fromkeys(mesh_rules.COMMANDS, partial(_sign_and_publish, saving, rules.handle)),
        **dict.fromkeys(root_key.COMMANDS, partial(root_key.change, authority, saving)),
        **dict.fromkeys(profile_commands.COMMANDS, partial(profile_commands.change, directory, publishing, saving)),
        **dict.fromkeys(STATIC_COMMANDS, static_clients.change),
    }


def _sign_and_publish(
    saving: Saving, sign: Callable[[m.Request], Signed], request: m.Request, now: float
) -> list[Message]:
    documents, answer = sign(request)
    return saving.save_as_admin(documents, now, m.Reply(request.ticket, answer))
