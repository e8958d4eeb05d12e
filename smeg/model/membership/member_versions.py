"""Refuses a feature that the members with 1.9.0 lack."""

from collections.abc import Callable, Iterable

from smeg.documents.keys import NodeKey
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.util.notation import first_few
from smeg.wire.versions import runs_1_9


def require_upgraded(members: Iterable[Member], is_up: Callable[[NodeKey], bool], mesh_name: str, feature: str) -> None:
    """`feature` is the subject of the message, such as `a guest`. Raises `LocalError`."""
    outdated = [member for member in members if runs_1_9(member.record.protocol)]
    if not outdated:
        return
    names = first_few(member.record.name for member in outdated)
    hint = "upgrade them, as with `smeg-cli upgrade --all`"
    if offline := first_few(member.record.name for member in outdated if not is_up(member.key)):
        hint += f"; if an offline one ({offline}) is gone for good, run `smeg-cli forget {mesh_name} NAME`"
    raise LocalError("old-version", f"{feature} needs version 2.0 on all members, but these run 1.9.0: {names}", hint)
