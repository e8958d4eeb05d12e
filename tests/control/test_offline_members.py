"""An absent member gets a note only if other machines depend on the member."""

from ipaddress import IPv4Network, IPv6Network

import pytest

from actors.control.reports.shared.path_history import ABSENT_SECONDS
from actors.control.reports.status.offline_members import RESUME_GRACE_SECONDS
from actors.control.reports.status_cache import StatusCache
from smeg import messages as m
from smeg.documents.addresses import overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.profile import NodeProfile, Service
from smeg.documents.records import OwnRecord
from smeg.model.devices import device_list
from smeg.model.routes import shares
from smeg.model.routes.advertised_routes import AdvertisedRoute, Advertisement, Hop
from smeg.model.routes.advertisement_labels import annex_bodies
from smeg.model.routes.route_policy import RoutePolicy
from smeg.problems.host import NO_DEFAULT_ROUTE
from tests.helpers.builders import MadeMesh, NodeStore, annex_of, grant
from tests.helpers.mesh_facts import facts_changed

HOME, WORK = MadeMesh("home"), MadeMesh("work")
NODES = {
    name: HOME.founder(name, serial, grant(prefixes=("::ffff:192.168.0.0/112",)))
    for serial, name in enumerate(("server", "nas", "alice", "bob"), 1)
}
LAPTOPS = ("alice", "bob")
OFFERS = {
    "shared subnets": (shares.LABEL, shares.annex_body([shares.Share(IPv4Network("192.168.1.0/24"), "home")])),
    "an exit node": ("offer:::/0", b"routes"),
    "devices": (
        device_list.LABEL,
        device_list.body([device_list.Device("phone", b"p" * 32, device_list.NEVER)]),
    ),
}


def household(own, server="198.51.100.1", laptops_are_clients=True, services=(), renamed=()) -> StatusCache:
    store = NodeStore(HOME.id)
    for number, (name, node) in enumerate(NODES.items(), 10):
        host = server if name == "server" else f"192.168.1.{number}"
        record = OwnRecord(
            dict(renamed).get(name, name),
            (Endpoint(host, 51800),),
            (Endpoint(host, 51820),),
            client="tcp+udp" if name in LAPTOPS and laptops_are_clients else "",
            profile=NodeProfile(services=services if name == "nas" else ()),
        )
        store.take([*node.certificates, node.record(1, record).raw])
    board = StatusCache(NODES[own].key, own, 0.0, RoutePolicy(), 25)
    for message in (m.MeshAnnounced(HOME.id, "home", "active"), m.MembersChanged(HOME.id, store.members)):
        board.update(message)
    return board


def said(board, pruned=(), down=()) -> list[dict]:
    board.update(
        m.LivenessChanged(HOME.id, None, *(frozenset(NODES[name].key for name in of) for of in (pruned, down)))
    )
    status = board.status(None, ABSENT_SECONDS)
    return [*status["problems"], *status["notes"]]


@pytest.mark.parametrize("server", ["198.51.100.1", "192.168.1.2"])
@pytest.mark.parametrize("laptops_are_clients", [True, False])
def test_the_server_says_nothing_about_machines_that_sleep(server, laptops_are_clients) -> None:
    board = household("server", server, laptops_are_clients)
    assert said(board, pruned=["alice"], down=["bob"]) == []
    assert said(board, pruned=["nas", *LAPTOPS]) == []


@pytest.mark.parametrize("purpose", OFFERS)
def test_the_note_says_what_a_member_is_needed_for_and_advises_no_eviction(purpose) -> None:
    board, nas, (label, body) = household("alice"), NODES["nas"], OFFERS[purpose]
    annexes = {nas.key: {label: annex_of(nas.annex(label, body=body))}}
    board.update(facts_changed(HOME.id, board.meshes[HOME.id].table, annexes))
    (note,) = said(board, pruned=["nas", "bob"])
    assert note["message"] == f"no answer from nas in home, which is needed for {purpose}"
    assert "evict" not in note["hint"]
    (note,) = said(board, down=["nas"])
    assert note["hint"] == "start smeg-node on nas with `smeg-cli up`"


@pytest.mark.parametrize(
    ("prefix", "crossed", "purpose"),
    [(overlay_prefix(WORK.id), WORK.id, "routes to other meshes"), (IPv6Network("fd07::/64"), "", "shared subnets")],
)
def test_a_bridge_is_told_from_a_member_that_shares_a_subnet(prefix, crossed, purpose) -> None:
    board, nas = household("alice"), NODES["nas"]
    advertisement = Advertisement(prefix, (AdvertisedRoute((Hop(crossed, nas.key, 0, 0),)),))
    ((label, body),) = annex_bodies(HOME.id, {prefix: advertisement}, {}, nas.identity).items()
    annexes = {nas.key: {label: annex_of(nas.annex(label, body=body))}}
    board.update(facts_changed(HOME.id, board.meshes[HOME.id].table, annexes))
    (note,) = said(board, pruned=["nas"])
    assert note["message"] == f"no answer from nas in home, which is needed for {purpose}"


def test_a_member_with_services_is_missed() -> None:
    board = household("server", services=(Service("http", 80),))
    assert [note["code"] for note in said(board, pruned=["nas"])] == ["not-alive"]
    assert [note["code"] for note in said(board, pruned=["nas", *LAPTOPS])] == ["alone"]


def test_a_laptop_that_has_just_woken_does_not_know_yet_who_is_absent() -> None:
    board = household("alice")
    board.update(m.SleptOrMoved(has_slept=True, has_moved=False))
    assert said(board, pruned=["server"]) == []
    assert [note["code"] for note in board.status(None, RESUME_GRACE_SECONDS)["notes"]] == ["not-alive"]


@pytest.mark.parametrize("pruned", [["server"], ["server", "nas", "bob"]])
def test_a_member_that_has_just_been_pruned_may_be_back_in_a_moment(pruned) -> None:
    board = household("alice")
    assert said(board, pruned) != []
    assert board.status(None, ABSENT_SECONDS - 0.1)["notes"] == []


def test_the_note_about_one_member_stays_when_another_member_goes() -> None:
    board = household("alice")
    said(board, pruned=["server"])
    board.update(m.LivenessChanged(HOME.id, None, frozenset({NODES["server"].key, NODES["bob"].key})), now=100.0)
    assert [note["code"] for note in board.status(None, 100.0)["notes"]] == ["not-alive"]


def test_the_last_public_peer_is_missed_although_the_machines_at_home_reach_each_other() -> None:
    (note,) = said(household("alice"), pruned=["server"])
    assert note["message"] == "no answer from server in home, which is needed for connections between networks"
    assert "this host reaches the internet" in note["hint"]
    assert "`smeg-cli why server`" in note["hint"]


def test_in_a_private_network_a_laptop_misses_the_machine_that_was_there_first() -> None:
    board = household("alice", "192.168.1.2", laptops_are_clients=False)
    assert [note["code"] for note in said(board, pruned=["server", "nas", "bob"])] == ["alone"]


def test_a_server_that_is_offline_itself_says_so() -> None:
    board = household("server")
    board.update(m.ProblemsChanged("", "exit", (NO_DEFAULT_ROUTE.problem("this host has no route to the internet"),)))
    assert [note["code"] for note in said(board, pruned=["nas", *LAPTOPS])] == ["no-default-route"]


@pytest.mark.parametrize("own", ["alice", "bob"])
def test_the_note_about_a_rebuilt_machine_advises_to_forget_the_old_one(own) -> None:
    board, nas, (label, body) = household(own, renamed={"bob": "nas"}), NODES["nas"], OFFERS["shared subnets"]
    annexes = {nas.key: {label: annex_of(nas.annex(label, body=body))}}
    board.update(facts_changed(HOME.id, board.meshes[HOME.id].table, annexes))
    (note,) = (each for each in said(board, pruned=["nas"]) if each["code"] != "name-shared")
    assert "`smeg-cli forget home nas`" in note["hint"]
    assert "power" not in note["hint"]
