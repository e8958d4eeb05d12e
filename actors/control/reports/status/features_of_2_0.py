"""Reports the running members with 1.9.0 in a mesh that uses a feature which they do not enforce.

Commands refuse to introduce such a feature. But it may be older than the upgrade, or a member may join or roll back.
"""

from collections.abc import Callable, Iterator

from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.status.unsupported_members import SETTLE_SECONDS
from smeg.acl.access import Access
from smeg.acl.parser import ALL
from smeg.acl.signed_rules import rules_of
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.settings.owners import GUEST
from smeg.problems.guests import FEATURE_NOT_ENFORCED
from smeg.util.notation import first_few
from smeg.wire.versions import runs_1_9


def _has_unlimited_guests(view: MeshView) -> bool:
    """Whether 1.9.0 lets guests in by `all`, or for lack of rules."""
    if view.members is None or not view.members.guests:
        return False
    signed = rules_of(view.facts.settings.rules.setting)
    if signed.rules is None:
        return True
    access = Access(signed.rules, signed.names, ())
    sources = (set(access.leaves(rule.sources)) for rule in signed.rules.allow)
    return any(ALL in names and f"tag:{GUEST}" not in names for names in sources)


def _has_reaches(view: MeshView) -> bool:
    return bool(view.facts.settings.reaches)


_FEATURES: tuple[tuple[Callable[[MeshView], bool], str], ...] = (
    (_has_unlimited_guests, "do not limit guests"),
    (_has_reaches, "ignore the reach of guests"),
)
"""Whether a mesh uses a feature, and the fault of members with 1.9.0 if it does."""


def faults_of_1_9(view: MeshView) -> str:
    """The faults that members with 1.9.0 have in this mesh, as a predicate in the plural. Empty if there are none."""
    return " and ".join(fault for is_used, fault in _FEATURES if is_used(view))


def faulty_members(view: MeshView) -> dict[NodeKey, str]:
    """The names of the other running members that have the `faults_of_1_9`."""
    outdated = (member for member in view.table.values() if runs_1_9(member.record.protocol))
    running = (member for member in outdated if member.key not in view.pruned and member.key not in view.down)
    names = {member.key: member.record.name for member in running if member.key != view.own}
    return names if names and faults_of_1_9(view) else {}


def unenforced_features(view: MeshView, now: float) -> Iterator[Problem]:
    """Says nothing while the states of members are still unknown after a start. `now` is in monotonic seconds."""
    if view.members is None or not view.has_contact or now < view.first_contact_at + SETTLE_SECONDS:
        return
    if names := first_few(faulty_members(view).values()):
        message = f"these members of {view.name} run 1.9.0, so they {faults_of_1_9(view)}: {names}"
        yield FEATURE_NOT_ENFORCED.problem(message, mesh=view.name)
