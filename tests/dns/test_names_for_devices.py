"""The names that a peer answers itself for its devices."""

import dns.flags
import dns.message

from actors.dns.device_names import NamesForDevices
from smeg import messages as m
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.documents.profile import EMPTY_PROFILE
from smeg.documents.records import Route
from tests.dns.named_meshes import HOME, members
from tests.helpers.builders import MadeMesh
from tests.helpers.mesh_facts import facts_changed

WORK, CLUB = MadeMesh("work of names"), MadeMesh("club of names")
BRIDGE = NodeKey(bytes(32))


def names_of(*meshes: tuple[MadeMesh, str, str], bridged: tuple[MadeMesh, ...] = ()) -> NamesForDevices:
    """Each mesh comes with its name, and the names of its members."""
    names = NamesForDevices(("internal",))
    for mesh, name, called in meshes:
        names.update(m.MeshStarted(mesh.id, name, "fd00::1", "smeg-x"))
        names.update(facts_changed(mesh.id, members([(each, EMPTY_PROFILE) for each in called.split()], mesh.label)))
    names.update(m.RoutesChanged(HOME.id, (), tuple(Route(overlay_prefix(each.id), BRIDGE) for each in bridged)))
    return names


def owner(names: NamesForDevices, name: str) -> str | None:
    """The name that has the address in the answer. Empty if there is none, and None if the peer has to ask others."""
    visible, query = names.refresh_names(HOME.id), dns.message.make_query(name, "AAAA")
    if not visible.has(query):
        return None
    answer = dns.message.from_wire(visible.answer(query.to_wire(), False, 0.0))
    assert answer.flags & dns.flags.RA
    return answer.answer[-1].name.to_text(omit_final_dot=True) if answer.answer else ""


def test_only_the_names_of_visible_meshes_are_answered() -> None:
    names = names_of((HOME, "home", "web"), (WORK, "work", "db"))
    assert [owner(names, each) for each in ("WEB.home.internal", "db.home.internal")] == ["WEB.home.internal", ""]
    assert [owner(names, each) for each in ("db.work.internal", "vm.cloud.internal", "example.org")] == [None] * 3


def test_a_short_name_leads_into_a_bridged_mesh_unless_it_is_taken_or_ambiguous() -> None:
    meshes = (HOME, "home", "web"), (WORK, "work", "web db both"), (CLUB, "club", "both")
    names = names_of(*meshes, bridged=(WORK, CLUB))
    found = [owner(names, f"{each}.home.internal") for each in ("web", "db", "both")]
    assert found == ["web.home.internal", "db.work.internal", ""]
    names.update(m.MeshStopped(WORK.id))
    assert [owner(names, f"{each}.home.internal") for each in ("db", "both")] == ["", "both.club.internal"]


def test_another_mesh_with_the_same_name_does_not_take_the_search_domain() -> None:
    for bridged in ((), (WORK,)):
        names = names_of((HOME, "home", "web"), (WORK, "home", "db"), bridged=bridged)
        assert owner(names, "web.home.internal") == "web.home.internal"
        assert owner(names, "db.home.internal") == (f"db.{WORK.id}.internal" if bridged else "")


def test_nothing_is_answered_before_the_mesh_has_started() -> None:
    assert names_of().refresh_names(HOME.id) is None
