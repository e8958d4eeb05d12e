"""If the first endpoint that a member names is dead, the member is looked for at the endpoint that answered last, also
after a reboot."""

from actors.wireguard_device.interface_planner import InterfacePlanner
from scenarios.simulated.fakes import LiteralUnderlay
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from smeg.model.membership.members import Members
from smeg.model.tunnels.interface import PeerStats
from smeg.paths.endpoint_search import Search
from smeg.paths.view import View
from tests.helpers.builders import WALL, MadeMesh, NodeStore, grant

HOME = MadeMesh("home")
OWN, OTHER = HOME.founder("own"), HOME.founder("other", serial=2)
DEAD, ALIVE = Endpoint("192.0.2.1", 51820), Endpoint("192.0.2.2", 51820)


def new_planner(*worked: Endpoint, gossip: frozenset[str] = frozenset()) -> InterfacePlanner:
    store = NodeStore(HOME.id)
    for node in (OWN, OTHER):
        store.take([*node.certificates, node.record(1, OwnRecord(node.label, (), (DEAD, ALIVE))).raw])
    view = View(HOME.id, OWN.key, Members(), frozenset(), (), 51820, 1420, 25)
    planner = InterfacePlanner(view, LiteralUnderlay(), lambda: WALL, worked)
    planner.handle(m.HostsReached(HOME.id, gossip))
    planner.handle(m.MembersChanged(HOME.id, Members.of(dict(store.members.items()))))
    return planner


def chosen(planner: InterfacePlanner) -> Endpoint | None:
    state = planner.update_plan(0.0)
    assert state is not None
    return state.peers[OTHER.wireguard_key].endpoint


def test_an_endpoint_found_by_a_search_is_tried_first_after_a_reboot() -> None:
    before = new_planner()
    assert chosen(before) == DEAD
    search = Search(0.0, 0.0, tried={DEAD: 0.0})
    assert before.endpoints.try_next({OTHER.wireguard_key: search}, {}, before.view, 1.0) == [OTHER.wireguard_key]
    seen = {OTHER.wireguard_key: PeerStats(ALIVE, 0.1, 92, 180)}
    worked = before.endpoints.note_working([OTHER.wireguard_key], seen, before.view, 1.1)
    assert worked == (ALIVE,)
    assert before.endpoints.note_working([OTHER.wireguard_key], seen, before.view, 2.1) == ()
    assert chosen(new_planner(*worked)) == ALIVE


def test_where_gossip_got_through_wireguard_looks_first() -> None:
    assert chosen(new_planner(gossip=frozenset({ALIVE.host}))) == ALIVE


def test_a_port_of_this_host_that_stands_for_tcp_is_no_endpoint_of_the_member() -> None:
    search = Search(0.0, 0.0, tried={DEAD: 0.0, Endpoint("127.0.0.1", 40000): 1.0})
    planner = new_planner()
    assert planner.endpoints.silences({OTHER.wireguard_key: search}, (), planner.view) == {
        OTHER.key: m.Silence(0.0, (DEAD,))
    }


def test_wireguard_looks_first_where_a_code_of_the_member_was_answered() -> None:
    planner, found = new_planner(), Endpoint("192.0.2.9", 51820)
    assert chosen(planner) == DEAD
    curve = planner.view.members[OTHER.key].certified.curve
    planner.handle(m.MembersFoundAt(HOME.id, {curve: found}))
    assert planner.is_outdated
    assert chosen(planner) == found
    # If the member does not answer there, all its other endpoints are tried.
    search = Search(0.0, 0.0, tried={found: 0.0})
    planner.endpoints.try_next({OTHER.wireguard_key: search}, {}, planner.view, 1.0)
    assert chosen(planner) == DEAD
    planner.handle(m.MembersFoundAt(HOME.id, {curve: found}))
    assert not planner.is_outdated, "nothing has changed"


def test_a_client_seeks_direct_paths_to_silent_peers_but_not_to_silent_clients() -> None:
    """Clients have no endpoints to probe, so they would count as silent for ever."""
    own, client = (HOME.founder(name, serial=3 + n, given=grant(Role.CLIENT)) for n, name in enumerate("ab"))
    store = NodeStore(HOME.id)
    for node in (own, client, OTHER):
        store.take(node.documents())
    planner = InterfacePlanner(
        View(HOME.id, own.key, store.members, frozenset(), (), 51820, 1420, 25), LiteralUnderlay(), lambda: WALL
    )
    planner.note_poll(m.TunnelsPolled(HOME.id, dict.fromkeys((client.key, OTHER.key), m.Silence(0.0, ()))))
    assert planner.view.silent_peers == {OTHER.key}
