"""The list of everything that this node does in a mesh without being asked."""

from __future__ import annotations

from smeg.local.admin.certificate_renewal import Renewing
from smeg.local.admin.dns_records import NameGiver
from smeg.local.admin.evicting_devices import LastingDeviceEvictions
from smeg.local.admin.forgetting import Returning
from smeg.local.admin.granting import Granting
from smeg.local.admin.history_lists import HistoryLists
from smeg.local.admin.invitations import TokenExpiry
from smeg.local.admin.member_confirmation import Confirming
from smeg.local.admin.mesh_rules import MeshRules
from smeg.local.admin.retiring_tokens import RetiringTokens
from smeg.local.admin.setting_copies import SettingCopies
from smeg.local.connectivity.known_endpoints import KnownEndpoints
from smeg.local.connectivity.own_role import OwnRole
from smeg.local.contacts import StoredContacts
from smeg.local.context import Behaviour, MeshContext
from smeg.local.devices.device_commands import StaticClientHost
from smeg.local.devices.device_expiry import EndedDevices
from smeg.local.devices.served_devices import ServedDevices
from smeg.local.failure_times import DeadSince
from smeg.local.identity.key_rotation import Rekeying
from smeg.local.identity.membership_alarms import MembershipAlarms
from smeg.local.identity.own_certificate import OwnCertificate
from smeg.local.identity.presence_reports import PresenceReporter
from smeg.local.identity.profile_commands import OwnProfile
from smeg.local.identity.reflectors import WitnessChoice
from smeg.local.leaving import Leaving
from smeg.model.membership.record_settings import MeshSettings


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
