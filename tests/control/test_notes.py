"""Notes: things worth knowing about a node on which nothing is wrong."""

from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.status.notes import duplicate_name_notes, general_notes
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import node_key
from smeg.documents.records import OwnRecord, Route
from smeg.errors import Problem
from smeg.model.membership.members import Members
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import RoutePolicy
from smeg.util.replacing import replace
from tests.helpers.builders import MadeMesh, NodeStore, grant, secret

PLAIN = RoutePolicy()


def notes(views: list[MeshView], keys: m.KeysWithoutBackup, policy: RoutePolicy = PLAIN) -> list[Problem]:
    return general_notes(views, node_key(secret("own")), keys, policy)


def test_an_exit_and_its_user_get_a_note_if_it_carries_only_ipv6() -> None:
    view = MeshView("a" * 32, "home")
    nothing = m.KeysWithoutBackup(frozenset())
    assert notes([view], nothing) == []
    view.routes = m.RoutesChanged(view.id, (Route(DEFAULT_ROUTE, node_key(secret("exit"))),))
    (used,) = notes([view], nothing)
    assert "IPv4 still leaves this host directly" in used.message
    (_, offered) = notes([view], nothing, RoutePolicy(behind=frozenset({DEFAULT_ROUTE})))
    assert offered.code == used.code == "exit-ipv6-only"


def test_root_keys_on_this_machine_are_one_note_that_names_the_recovery_code() -> None:
    views = [MeshView(letter * 32, name) for letter, name in zip("abc", ("home", "shop", "lab"), strict=True)]
    first, everything = frozenset({views[0].id}), frozenset(view.id for view in views)
    for without_backup in (first, frozenset()):
        (one,) = notes(views, m.KeysWithoutBackup(without_backup, first))
        assert one.message.startswith("the root key of home is still on this machine")
        assert "`smeg-cli recovery-code home`" in one.hint
    (all_,) = notes(views, m.KeysWithoutBackup(everything, everything))
    assert all_.message.startswith("the root keys of home, lab and shop are still on this machine")


def test_an_admin_key_without_a_backup_gets_a_note_unless_there_is_a_second_admin() -> None:
    keys = m.KeysWithoutBackup(frozenset({"a" * 32}))
    (note,) = notes([MeshView("a" * 32, "home")], keys)
    assert "smeg-cli backup" in note.hint
    assert notes([MeshView("a" * 32, "home", admin_count=2)], keys) == []


def test_a_shared_name_gets_a_note_and_an_offline_holder_is_offered_to_forget() -> None:
    mesh = MadeMesh("home")
    one, two, three = (mesh.founder(label, serial=number) for number, label in enumerate(("a", "b", "c"), 1))
    store = NodeStore(mesh.id)
    for node, name in ((one, "debian"), (two, "debian"), (three, "web")):
        store.take([*node.certificates, node.record(1, OwnRecord(name)).raw])
    view = MeshView(mesh.id, "home", members=m.MembersChanged(mesh.id, store.members))
    assert [len(duplicate_name_notes(view, node.key)) for node in (one, two, three)] == [1, 1, 0]
    view.liveness = m.LivenessChanged(mesh.id, None, frozenset({two.key}))
    (note,) = duplicate_name_notes(view, one.key)
    assert "smeg-cli forget home" in note.hint


def test_a_note_names_the_members_whose_packets_relays_can_read() -> None:
    mesh = MadeMesh("readable")
    founder = mesh.founder("peer")
    phone = mesh.joined("phone", mesh.invite("phone"), founder, given=grant(Role.CLIENT))
    store = NodeStore(mesh.id)
    for node in (founder, phone):
        store.take([*node.certificates, node.record(1, OwnRecord(node.label)).raw])
    view = MeshView(mesh.id, "home")

    def messages(members: Members) -> str:
        view.members = m.MembersChanged(mesh.id, members)
        found = notes([view], m.KeysWithoutBackup(frozenset()))
        return " ".join(note.message for note in found if note.code == "relays-can-read")

    assert messages(store.members) == ""
    peer = store.members[founder.key]
    unable = store.members.change({peer.key: replace(peer, record=replace(peer.record, relays=False))})
    assert messages(unable) == "relays in home can read the packets of clients, because of peer"
