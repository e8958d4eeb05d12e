"""Creates the background tasks (`Behaviour`) and the command handlers of this node in one mesh, and wires them up."""

from actors.mesh.admin.access_alarms import AccessAlarms
from actors.mesh.admin.certificate_renewal import CertificateRenewer
from actors.mesh.admin.evicting_devices import DeviceEvictionUpgrade
from actors.mesh.admin.granting import GrantCommands
from actors.mesh.admin.history_lists import HistoryLists
from actors.mesh.admin.invitations import TokenExpiry
from actors.mesh.admin.member_confirmation import MemberConfirmer
from actors.mesh.admin.mesh_rules import MeshRules
from actors.mesh.admin.previous_rules import RulesHistory
from actors.mesh.admin.renewed_newcomers import RenewedNewcomers
from actors.mesh.admin.retiring_tokens import TokenRetirement
from actors.mesh.admin.setting_copies import SettingCopies
from actors.mesh.connectivity.known_endpoints import KnownEndpoints
from actors.mesh.connectivity.own_role import OwnRole
from actors.mesh.contacts import StoredContacts
from actors.mesh.context import Behaviour, MeshContext
from actors.mesh.devices.device_commands import DeviceCommands
from actors.mesh.devices.device_expiry import DeviceExpiry
from actors.mesh.devices.own_devices import OwnDevices
from actors.mesh.devices.served_devices import ServedDevices
from actors.mesh.devices.undone_devices import UndoneDevices
from actors.mesh.failure_times import FailureTimes
from actors.mesh.identity.key_rotation import KeyRotation
from actors.mesh.identity.membership_alarms import MembershipAlarms
from actors.mesh.identity.own_certificate import OwnCertificate
from actors.mesh.identity.presence_reports import PresenceReporter
from actors.mesh.identity.profile_commands import OwnProfile
from actors.mesh.identity.reflectors import ReflectorChoice
from actors.mesh.leaving import LeaveCommands
from actors.mesh.published_codes import PublishedCodes
from actors.mesh.rejoining import Rejoining
from actors.mesh.remote.commands import RemoteCommands
from smeg.crdt.persisted_state import PersistedState
from smeg.model.membership.record_settings import MeshSettings


class Behaviours:
    """The named attributes are those that `command_queue.py` or `core.py` call directly. `HistoryLists` signs the index
    of the audit log, and `ReflectorChoice` picks the members that help to detect a second daemon with these keys."""

    def __init__(self, context: MeshContext, settings: MeshSettings) -> None:
        self.context = context
        self.membership = MembershipAlarms(context)
        self.contacts = StoredContacts(context)
        self.known_endpoints = KnownEndpoints(context)
        self.presence = PresenceReporter(context)
        self.profile = OwnProfile(context, settings)
        self.key_rotation = KeyRotation(context)
        self.renewer = CertificateRenewer(context)
        self.granting = GrantCommands(context, self.renewer)
        self.leaving = LeaveCommands(context, self.renewer)
        self.reflectors = ReflectorChoice(context)
        self.role = OwnRole(context, settings)
        self.rules = MeshRules(context)
        rules_history = RulesHistory(context)
        self._codes = PublishedCodes(context)
        served = ServedDevices(context)
        self.own_devices = OwnDevices(context, served)
        self.devices = DeviceCommands(context, self.own_devices)
        self.remote = RemoteCommands(context)
        self.in_order: tuple[Behaviour, ...] = (
            self.renewer,
            OwnCertificate(context, self.role, self.key_rotation),
            self.key_rotation,
            self.membership,
            MemberConfirmer(context),
            TokenExpiry(context),
            TokenRetirement(context),
            self._codes,
            HistoryLists(context),
            self.rules,
            rules_history,
            SettingCopies(context),
            RenewedNewcomers(context),
            AccessAlarms(context),
            DeviceEvictionUpgrade(context),
            self.own_devices,
            UndoneDevices(context, self.own_devices),
            DeviceExpiry(context, self.own_devices),
            served,
            self.remote,
            FailureTimes(context),
            Rejoining(context),
            self.contacts,
            self.known_endpoints,
            self.presence,
            self.profile,
            self.role,
            self.reflectors,
        )
        """These receive all state updates from other actors, and run in this order while the node is active."""
        self.with_commands = (
            self.granting,
            self.leaving,
            self.profile,
            self.key_rotation,
            self.rules,
            self.devices,
            rules_history,
            self._codes,
        )
        """The objects with methods that are decorated with `@method_handles`."""

    def resume(self, on_disk: PersistedState, now: float) -> None:
        self.membership.has_left = on_disk.left
        self.role.resume(on_disk.record)
        self.known_endpoints.resume(on_disk.record)
        self.profile.resume(on_disk.record)
        self.reflectors.resume(on_disk.record, now)
        self._codes.resume(on_disk.annexes)
        self.own_devices.resume(on_disk.annexes)
