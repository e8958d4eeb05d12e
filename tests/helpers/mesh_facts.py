"""The facts of a mesh, and their message, for tests that run no Membership core."""

from smeg import messages as m
from smeg.model.membership.members import Members
from smeg.model.mesh_facts import MeshFacts
from smeg.model.settings.merged_state import NO_CLOCK
from smeg.model.settings.settings_in_force import SettingsInForce
from tests.helpers.builders import WALL


def facts_of(mesh: str, members: Members, annexes=None, admin_documents=(), wall: int = WALL) -> MeshFacts:
    settings = SettingsInForce(mesh, {each.node: each for each in admin_documents}, NO_CLOCK)
    return MeshFacts(settings, members, annexes or {}, wall)


def facts_changed(
    mesh: str, members: Members, annexes=None, admin_documents=(), wall: int = WALL, **of_members
) -> m.FactsChanged:
    """`member_settings` are further fields of `MembersChanged`."""
    facts = facts_of(mesh, members, annexes, admin_documents, wall)
    authority = m.AuthorityChanged(mesh, {}, ())
    snapshot = m.MembersChanged(mesh, members, **of_members)
    return m.FactsChanged(mesh, facts, authority, snapshot, snapshot.gone)
