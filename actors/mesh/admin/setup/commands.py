"""Handles the commands behind `smeg-cli setup`. The changes themselves are made by those of `dns_records.py`."""

from collections.abc import Callable, Sequence
from functools import partial

from actors.mesh.admin.dns_records import DnsRecordCommands
from actors.mesh.admin.setup.entries import MemberLabels
from actors.mesh.admin.setup.planning import Planner
from actors.mesh.changes import Change
from actors.mesh.command_handlers import method_handles
from actors.mesh.context import MeshContext
from smeg.acl.bindings import holder_id
from smeg.acl.signed_rules import rules_of
from smeg.acl.version_check import check_base
from smeg.commands.setup import (
    SETUP_BIND,
    SETUP_ENTRIES,
    SETUP_PLAN,
    BindRequest,
    PlanRequest,
    SetupEntries,
    SetupPlan,
)
from smeg.commands.values import Changed, InMesh
from smeg.documents.signed_settings import MAX_VALUE_BYTES
from smeg.errors import LocalError
from smeg.model.settings import setup_names
from smeg.model.settings.service_addresses import encode_proposed


class SetupCommands:
    """Handles one request. `zone` is this host's `dnsZone`, and `mesh_zones` are the zones of all its meshes."""

    def __init__(self, context: MeshContext, zone: str, mesh_zones: Sequence[str]) -> None:
        self._context = context
        self._record_commands = partial(DnsRecordCommands, zone=zone, mesh_zones=mesh_zones)

    @method_handles(SETUP_ENTRIES)
    def entries(self, arguments: InMesh) -> Change[SetupEntries]:
        self._check_is_complete()
        settings = self._context.facts.settings
        mesh = self._context.directory.mesh_name
        labels = MemberLabels(self._context)
        entries = [
            labels.entry(each, settings.service_addresses, mesh) for each in settings.dns_records.by_key.values()
        ]
        changes = sorted(write.change for write in settings.merged_names.writes.values())
        versions = {_short(admin): number for admin, number in changes}  # The highest number comes last.
        return Change(response={"entries": entries, "versions": versions})

    @method_handles(SETUP_PLAN)
    def plan(self, arguments: PlanRequest) -> Change[SetupPlan]:
        self._check_is_complete()
        context = self._context
        is_admin = context.authority.is_admin()
        own = context.directory.certificates_of(context.authority.admin()[0]) if is_admin else None
        planner = Planner(context, self._record_commands, arguments, self._foreign_test(arguments["versions"], own))

        rules = context.facts.settings.rules
        rules_conflict = ""
        try:
            if own is not None:
                check_base(rules, arguments.get("rules_version"), own)
        except LocalError as error:
            rules_conflict = error.problem.message
        response = SetupPlan(
            changes=planner.changes,
            mistakes=planner.mistakes,
            warnings=planner.warnings,
            bindings=planner.bindings,
            services=encode_proposed(planner.services.values()),
            rules_conflict=rules_conflict,
            rules_on_trial=bool(rules_of(rules.setting).until),
            rules_in_force=rules.setting.version if rules.setting else 0,
        )
        return Change(response=response)

    def _foreign_test(self, versions: dict[str, int], own: frozenset[bytes] | None) -> Callable[[str], bool]:
        """`own` are the hashes of this admin's certificates. A node that is no admin overwrites nothing."""
        writes = self._context.facts.settings.merged_names.writes

        def is_foreign(key: str) -> bool:
            if own is None or key not in writes:
                return False
            admin, number = writes[key].change
            return admin not in own and number > versions.get(_short(admin), 0)

        return is_foreign

    def _check_is_complete(self) -> None:
        if not self._context.facts.settings.merged_names.is_complete:
            message = "an admin has signed DNS records that this node cannot read"
            raise LocalError("old-version", message, "upgrade this machine")

    @method_handles(SETUP_BIND)
    def bind(self, arguments: BindRequest) -> Change[Changed]:
        self._context.authority.require_admin()
        state = self._context.directory.setting(setup_names.SETTING)
        if arguments["bindings"].items() <= setup_names.read(state).items():
            return Change(response={"changed": False})

        in_use = {name: holder_id(key) for name, key in MemberLabels(self._context).bound.items()}
        value = setup_names.pack(in_use | arguments["bindings"])
        if len(value) > MAX_VALUE_BYTES:
            raise LocalError("too-many-names", "the file names too many machines", "give some of them by their ids")
        signed = self._context.setting_signer.sign_change(state, lambda _: value)
        return Change(documents=signed.documents, response={"changed": True})


def _short(admin: bytes) -> str:
    return admin.hex()[:8]
