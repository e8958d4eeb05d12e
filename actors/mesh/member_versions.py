"""Refuses the commands whose effect a member with 1.9.0 would not enforce."""

from actors.mesh.directory import MemberDirectory
from smeg.model.membership.member_versions import require_upgraded


def require_upgraded_members(directory: MemberDirectory, feature: str) -> None:
    """`feature` is the subject of the message, such as `a guest`. Raises `LocalError`."""
    require_upgraded(directory.members.values(), directory.is_up, directory.mesh_name, feature)
