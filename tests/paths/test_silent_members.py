"""A member that gets no answer from a client makes it restart the tunnel with its relay, but not too often."""

from actors.paths.silent_members import RESTART_INTERVAL
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.paths.relays import Relays
from tests.helpers.builders import NodeStore, grant
from tests.paths.cores import KEYS, MESH, NODES, Cores, store_of

CLIENT = MESH.founder("client", given=grant(Role.CLIENT))
STORE = store_of([*NODES, CLIENT])
RELAYS = Relays(STORE.members, frozenset()).of(STORE.members[CLIENT.key])
OTHERS = [key for key in KEYS if key not in RELAYS.all()]
RELAYED_IS_SILENT = m.TunnelsPolled(MESH.id, {}, silent_through_relay=frozenset({CLIENT.key}))
DIRECT_IS_SILENT = m.TunnelsPolled(MESH.id, {CLIENT.key: m.Silence(0.0, ())})


class Mesh(Cores):
    def __init__(self, store: NodeStore = STORE, listener: NodeKey = CLIENT.key) -> None:
        self._listener = listener
        self._restarted: list[bytes] = []
        super().__init__([*NODES, CLIENT], store, seed=0)

    def emitted(self, key: NodeKey, message: object) -> None:
        super().emitted(key, message)
        if isinstance(message, m.RestartTunnel) and key == self._listener:
            self._restarted.append(message.wireguard)

    def restarts_after(self, key: NodeKey, report: m.TunnelsPolled) -> set[NodeKey]:
        """The peers whose tunnels the listener restarts after a member's WireGuard device actor has reported this."""
        self._restarted.clear()
        self.send(key, report)
        self.run(0.5)
        return {node.key for node in NODES if node.wireguard_key in self._restarted}


def test_only_failures_that_concern_the_relays_cause_a_restart() -> None:
    assert Mesh().restarts_after(OTHERS[0], RELAYED_IS_SILENT) == {RELAYS.relay}
    assert Mesh().restarts_after(RELAYS.standby, DIRECT_IS_SILENT) == {RELAYS.relay, RELAYS.standby}
    assert Mesh().restarts_after(OTHERS[0], DIRECT_IS_SILENT) == set()


def test_each_member_asks_once_and_restarts_are_rate_limited() -> None:
    mesh = Mesh()
    assert mesh.restarts_after(OTHERS[0], RELAYED_IS_SILENT) == {RELAYS.relay}
    assert mesh.restarts_after(OTHERS[1], RELAYED_IS_SILENT) == set()
    mesh.run(RESTART_INTERVAL)
    assert mesh.restarts_after(OTHERS[0], RELAYED_IS_SILENT) == set()
    assert mesh.restarts_after(OTHERS[2], RELAYED_IS_SILENT) == {RELAYS.relay}


def test_a_client_that_hears_nobody_queues_no_requests_at_its_relay() -> None:
    def messages(*is_isolated: bool) -> int:
        mesh = Mesh()
        for each in is_isolated:
            mesh.send(CLIENT.key, m.IsolationChanged(MESH.id, each))
        mesh.send(CLIENT.key, m.TunnelsPolled(MESH.id, {}, silent_through_relay=frozenset({OTHERS[0]})))
        mesh.run(30.0)
        return mesh.messages

    assert messages(True) == 0
    assert messages(True, False) == messages() > 0


def test_a_peer_that_cannot_be_dialled_restarts_the_tunnel_that_another_peer_finds_silent() -> None:
    gate, other = NODES[0], KEYS[1]
    is_silent = m.TunnelsPolled(MESH.id, {gate.key: m.Silence(0.0, ())})
    assert Mesh(listener=gate.key).restarts_after(other, is_silent) == set()
    store = store_of([*NODES, CLIENT])
    store.take([gate.record(2, OwnRecord(gate.label, diallable=False)).raw])
    assert Mesh(store, gate.key).restarts_after(other, is_silent) == {other}
