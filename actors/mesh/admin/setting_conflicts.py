"""Reports the changes of mesh-wide settings that have lost against a concurrent change, and which admins made them."""

from collections.abc import Iterable, Mapping
from functools import partial

from actors.mesh.directory import MemberDirectory
from smeg.documents.certificates import AdminCertificate
from smeg.errors import Problem
from smeg.model.settings.merged_state import ChangeVersion, MergedState
from smeg.model.settings.setting_kinds import KINDS, MeshAndSigners


def conflicts(directory: MemberDirectory, merged_states: Mapping[str, MergedState]) -> list[Problem]:
    """At most one problem for each kind of setting."""
    found = (kind.conflict(merged_states, _mesh_and_signers(directory)) for kind in KINDS if kind.conflict is not None)
    return [problem for problem in found if problem is not None]


def _mesh_and_signers(directory: MemberDirectory) -> MeshAndSigners:
    members = {**directory.members, **directory.past_end} if directory.past_end else directory.members
    devices = [device for _, device in directory.facts.devices.values()]
    return MeshAndSigners(directory.mesh_name, members, partial(signers, directory), devices)


def signers(directory: MemberDirectory, concurrent: Iterable[ChangeVersion]) -> list[str]:
    """The name of the admin that signed each of these changes."""
    names: list[str] = []
    for version in concurrent:
        issuer = directory.issuers.get(version.change.by)
        holder = directory.member_of(issuer) if isinstance(issuer, AdminCertificate) else None
        names.append(holder.record.name if holder is not None else "an admin")
    return names
