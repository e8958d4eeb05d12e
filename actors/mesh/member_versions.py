"""Refuses a new guest while a member with an unsupported version runs, because that member may not limit her."""

from actors.mesh.directory import MemberDirectory
from smeg.errors import LocalError
from smeg.util.notation import first_few
from smeg.wire.versions import UNSUPPORTED, is_unsupported


def check_guests_are_limited(directory: MemberDirectory) -> None:
    """Raises `LocalError`."""
    running = (member for key, member in directory.members.items() if directory.is_up(key))
    if names := first_few(each.record.name for each in running if is_unsupported(each.record.protocol)):
        message = f"a guest could reach everything on these members, which run {UNSUPPORTED}: {names}"
        raise LocalError("old-version", message, "upgrade them, as with `smeg-cli upgrade --all`")
