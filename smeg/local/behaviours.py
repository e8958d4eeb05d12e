"""The list of everything that this node does in a mesh without being asked."""

from __future__ import annotations

from smeg.local.confirming import Confirming
from smeg.local.contacts import StoredContacts
from smeg.local.context import Behaviour, MeshContext
from smeg.local.dead_since import DeadSince
from smeg.local.ended_devices import EndedDevices
from smeg.local.evicting_devices import LastingDeviceEvictions
from smeg.local.forgetting import Returning
from smeg.local.giving_names import NameGiver
from smeg.local.granting import Granting
from smeg.local.history_lists import HistoryLists
from smeg.local.invitations import TokenExpiry
from smeg.local.known_endpoints import KnownEndpoints
from smeg.local.leaving import Leaving
from smeg.local.membership_alarms import MembershipAlarms
from smeg.local.mesh_rules import MeshRules
from smeg.local.own_certificate import OwnCertificate
from smeg.local.own_role import OwnRole
from smeg.local.presence_reports import PresenceReporter
from smeg.local.profile_commands import OwnProfile
from smeg.local.rekeying import Rekeying
from smeg.local.renewing import Renewing
from smeg.local.retiring_tokens import RetiringTokens
from smeg.local.served_devices import ServedDevices
from smeg.local.setting_copies import SettingCopies
from smeg.local.static_client_host import StaticClientHost
from smeg.local.witnesses import WitnessChoice
from smeg.model.record_settings import MeshSettings


class Behaviours:
    """The attributes are the behaviours that commands or `core.Mesh` call by name."""

    def __init__(self, context: MeshContext, settings: MeshSettings) -> None:
        self.context = context
        self.alarms = MembershipAlarms(context)
        self.contacts = StoredContacts(context)
        self.known = KnownEndpoints(context)
        self.names = NameGiver(context)
        self.presence = PresenceReporter(context)
        self.profile = OwnProfile(context, settings)
        self.rekeying = Rekeying(context)
        self.renewing = Renewing(context)
        self.granting = Granting(context, self.renewing)
        self.leaving = Leaving(context, self.renewing)
        self.role = OwnRole(context, settings)
        self.rules = MeshRules(context)
        served = ServedDevices(context)
        self.static_clients = StaticClientHost(context, served)
        self.in_order: tuple[Behaviour, ...] = (
            self.renewing,
            OwnCertificate(context, self.role, self.rekeying),
            self.rekeying,
            self.alarms,
            Confirming(context),
            TokenExpiry(context),
            RetiringTokens(context),
            HistoryLists(context),
            self.rules,
            SettingCopies(context),
            LastingDeviceEvictions(context),
            EndedDevices(context, self.static_clients.announce),
            served,
            DeadSince(context),
            Returning(context),
            self.contacts,
            self.known,
            self.presence,
            self.profile,
            self.role,
            WitnessChoice(context),
        )
        """These get all snapshots, and act in this order while the node is active."""
        self.with_commands = (
            self.granting,
            self.leaving,
            self.names,
            self.profile,
            self.rekeying,
            self.rules,
            self.static_clients,
        )
        """These have the methods that are marked with `@method_carries_out`."""
