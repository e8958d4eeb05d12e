"""Signs the restrictions of members and devices for `grant` and `revoke`, and warns of nodes that ignore them."""

from collections.abc import Iterable, Iterator

from actors.mesh.context import MeshContext
from smeg.commands.admins import GrantRequest
from smeg.documents.certificates import ALL_PREFIXES, Grant
from smeg.documents.records import Member
from smeg.documents.restrictions import Restriction, write_restriction
from smeg.errors import LocalError, Problem
from smeg.model.settings.restrictions import has_conflict
from smeg.problems.clock_check import check_clock
from smeg.util.notation import first_few
from smeg.util.replacing import replace
from smeg.wire.versions import UNSUPPORTED, is_unsupported


def changes_end(arguments: GrantRequest) -> bool:
    return bool(arguments.get("lasts") or arguments.get("never_expires"))


def changes_permissions(arguments: GrantRequest) -> bool:
    return bool(arguments.get("prefixes") or arguments.get("exit"))


def with_requested_end(context: MeshContext, restriction: Restriction, arguments: GrantRequest) -> Restriction:
    """Raises `LocalError`."""
    lasts = arguments.get("lasts")
    is_permanent = arguments.get("never_expires")
    if not lasts:
        return replace(restriction, ends=None, since=0) if is_permanent else restriction
    if is_permanent:
        raise LocalError("bad-argument", "`lasts` and `never_expires` exclude each other", "give only one of them")
    now = context.setting_signer.mesh_time()
    check_clock(now)
    if arguments.get("extend") and (restriction.ends is None or restriction.ends >= now + lasts):
        return restriction
    return replace(restriction, ends=now + lasts, since=now)


def with_requested_permissions(restriction: Restriction, wanted: Grant, arguments: GrantRequest) -> Restriction:
    """Set the permissions that the request names to those of `wanted`. A grant restricts nothing that was free."""
    if arguments.get("exit"):
        restriction = replace(restriction, exit=wanted.exit)
    if arguments.get("prefixes") and (arguments.get("revoke") or restriction.prefixes != ALL_PREFIXES):
        restriction = replace(restriction, prefixes=wanted.prefixes)
    return restriction


def sign_restriction(context: MeshContext, setting: str, before: Restriction, after: Restriction) -> tuple[bytes, ...]:
    """An unchanged restriction is signed only to resolve a conflict. Raises `LocalError`."""
    state = context.directory.setting(setting)
    if after == before and not has_conflict(state):
        return ()
    return context.setting_signer.sign_change(state, lambda _: write_restriction(after)).documents


def end_warnings(enforcing: Iterable[Member]) -> Iterator[Problem]:
    return _unsupported_warnings(enforcing, "may ignore this expiry, and keep their tunnels after it")


def revocation_warnings(enforcing: Iterable[Member]) -> Iterator[Problem]:
    return _unsupported_warnings(enforcing, "may ignore this revocation")


def _unsupported_warnings(members: Iterable[Member], effect: str) -> Iterator[Problem]:
    names = first_few(member.record.name for member in members if is_unsupported(member.record.protocol))
    if names:
        hint = "upgrade them with `smeg-cli upgrade`, or drop those that are gone with `smeg-cli forget`"
        yield Problem("old-version", f"members with {UNSUPPORTED} {effect}: {names}", hint)
