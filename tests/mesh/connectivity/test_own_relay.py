"""The relay and other peers that a client names in its own record, and which changes it has to publish at once."""

from ipaddress import IPv6Network

from actors.mesh.connectivity.own_relay import REFUTATION_WAIT, RETURN_AFTER, OwnRelay
from actors.mesh.record import OwnRecordWriter
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord, Route
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule
from tests.helpers.builders import MadeMesh, Node, NodeStore, grant, record_of
from tests.paths.agreements import agreed

MESH = MadeMesh("own relay")
PEERS = [MESH.founder(f"peer {number}") for number in range(4)]
CLIENT, NEIGHBOUR = (
    MESH.joined(label, MESH.invite(label), PEERS[0], given=grant(Role.CLIENT)) for label in ("client", "neighbour")
)


class Own:
    """A node's own record, and the `OwnRelay` that keeps it up to date."""

    def __init__(self, node: Node, on_disk: OwnRecord | None = None) -> None:
        store = NodeStore(MESH.id)
        for each in (*PEERS, CLIENT, NEIGHBOUR):
            store.take(each.documents())
        self.members = store.members
        self.best = self.members.rings.preferred_peers(node.key)
        self.writer = OwnRecordWriter(MESH.id, node.identity, OwnRecord("x"), self.members[node.key].certified)
        if on_disk is not None:
            self.writer.resume(record_of(node.record(3, on_disk)))
        self.relay = OwnRelay(node.key)
        self.relay.update(m.MembersChanged(MESH.id, self.members))

    def has_relays_without_net_raw(self) -> None:
        peers = (self.members[peer.key] for peer in PEERS)
        decrypting = {peer.key: replace(peer, record=replace(peer.record, relays=False)) for peer in peers}
        self.relay.update(m.MembersChanged(MESH.id, self.members.change(decrypting)))

    def dies(self, *keys: NodeKey, down: tuple[NodeKey, ...] = ()) -> None:
        """Set the members that are thought dead, and those whose daemons are down."""
        self.relay.update(m.LivenessChanged(MESH.id, None, frozenset(keys), frozenset(down)))

    def routes(self, *vias: NodeKey) -> None:
        routes = tuple(
            Route(IPv6Network((0x20010DB8 << 96 | number << 80, 48)), via) for number, via in enumerate(vias)
        )
        self.relay.update(m.RoutesChanged(MESH.id, routes[:1], routes[1:]))

    def agrees(self, *keys: NodeKey) -> None:
        """Set the members with which the node has direct tunnels, beside its relay."""
        self.relay.update(agreed(MESH.id, {key: key for key in keys}))

    def via(self, now: float) -> tuple[NodeKey, ...]:
        self.schedule = Schedule(now)
        self.relay.update_record(self.writer, self.schedule)
        return self.writer.wanted.via

    def publish(self) -> None:
        assert self.writer.sign_if_changed() is not None


def test_a_peer_names_nobody() -> None:
    own = Own(PEERS[0])
    own.routes(PEERS[1].key)
    assert own.via(0.0) == ()
    assert own.schedule.deadline is None


def test_a_client_names_its_relay_and_publishes_another_one_immediately() -> None:
    own = Own(CLIENT)
    assert own.via(0.0) == own.best[:1]
    assert own.writer.has_changes()
    assert not own.writer.has_changed_relay(), "no record has named another"
    own.publish()
    own.relay.update(m.LivenessChanged(MESH.id, None, frozenset(own.best[:1]), timed_out_peers=frozenset(own.best[:1])))
    assert own.via(1.0) == own.best[1:]
    assert own.writer.has_changed_relay()
    own.publish()
    assert not own.writer.has_changed_relay()
    own.dies()
    assert own.via(2.0) == own.best[1:]
    assert own.schedule.deadline == 2.0 + RETURN_AFTER
    assert own.via(2.0 + RETURN_AFTER) == own.best[:1]


def test_a_relay_whose_daemon_is_down_keeps_its_clients_but_gets_no_new_ones() -> None:
    own = Own(CLIENT)
    own.dies(down=own.best[:1])
    assert own.via(0.0) == own.best[1:]

    own = Own(CLIENT)
    assert own.via(0.0) == own.best[:1]
    own.dies(down=own.best[:1])
    assert own.via(1.0) == own.best[:1]
    own.dies(own.best[0], down=own.best[1:])
    own.via(2.0)
    (third,) = own.via(2.0 + REFUTATION_WAIT)
    assert third not in own.best
    own = Own(CLIENT)
    own.dies(down=tuple(peer.key for peer in PEERS))
    assert own.via(0.0) == own.best[:1], "better than nobody"


def test_a_client_whose_peers_are_all_dead_waits_for_nothing() -> None:
    """A deadline that has passed would keep a processor busy until a peer is back."""
    own = Own(CLIENT)
    relay = own.via(0.0)
    own.relay.update(m.TunnelsPolled(MESH.id, dict.fromkeys(peer.key for peer in PEERS)))
    own.via(1.0)
    assert own.schedule.deadline is not None
    own.dies(*(peer.key for peer in PEERS))
    assert own.via(100.0) == relay
    assert own.schedule.deadline is None


def test_peers_through_which_routes_lead_are_named_after_the_relay_and_are_not_urgent() -> None:
    own = Own(CLIENT)
    own.via(0.0)
    own.publish()
    own.routes(*(peer.key for peer in PEERS), NEIGHBOUR.key, CLIENT.key)
    others = sorted({peer.key for peer in PEERS} - {own.best[0]})
    assert own.via(1.0) == (own.best[0], *others)
    assert own.writer.has_changes()
    assert not own.writer.has_changed_relay()


def test_a_restarted_client_keeps_what_its_record_named_until_it_knows_its_routes_and_tunnels() -> None:
    third = next(peer.key for peer in PEERS if peer.key not in Own(CLIENT).best)
    on_disk = OwnRecord("x", via=(third, PEERS[0].key if PEERS[0].key != third else PEERS[1].key))
    own = Own(CLIENT, on_disk)
    assert own.via(0.0) == on_disk.via
    assert not own.writer.has_changes()
    own.routes()
    assert own.via(1.0) == on_disk.via
    own.agrees(on_disk.via[1])
    assert own.via(2.0) == on_disk.via[:1]
    own.has_relays_without_net_raw()
    assert own.via(3.0) == on_disk.via
    own.agrees()
    assert own.via(4.0) == on_disk.via[:1]


def test_a_node_that_is_a_peer_by_now_names_no_relay_any_more() -> None:
    own = Own(PEERS[0], OwnRecord("x", via=(PEERS[1].key,)))
    assert own.writer.wanted.via == ()
    assert own.writer.has_changes()
