"""A dashboard that a test feeds with the messages about paths."""

from collections.abc import Mapping
from typing import Any

from actors.control.reports.status_cache import StatusCache
from actors.wireguard_device.path_states import path_states
from smeg import messages as m
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey
from smeg.documents.records import OwnRecord
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.tunnels.interface import PeerStats
from smeg.paths.desired_state import desired_state
from smeg.paths.view import View
from tests.helpers.builders import MadeMesh, Node, NodeStore
from tests.paths.agreements import agreed

HOME = MadeMesh("home")
OWN, *OTHERS = (HOME.founder(label, serial=number) for number, label in enumerate(("own", "a", "b", "c", "d"), 1))
ENDPOINT, GOSSIP = Endpoint("192.0.2.7", 51820), Endpoint("192.0.2.7", 51800)
LOCAL = Endpoint("127.0.0.1", 40000)
WALL, NOW = 1000, 500.0


class FedDashboard:
    """A dashboard that has received the messages of its daemon's actors."""

    def __init__(self, *clients: Node) -> None:
        store = NodeStore(HOME.id)
        for node in (OWN, *OTHERS):
            record = OwnRecord(node.label, (GOSSIP,), (ENDPOINT,), client="tcp+udp" if node in clients else "")
            store.take([*node.certificates, node.record(1, record).raw])
        self.members = store.members
        self.now = 0.0
        """The monotonic time at which messages arrive."""
        self.dashboard = StatusCache(OWN.key, "own", 0.0, RoutePolicy(), 25)
        self.feed(m.MeshAnnounced(HOME.id, "home", "active"), m.MembersChanged(HOME.id, self.members))
        self.change()

    def feed(self, *messages: Any, wall: int = WALL) -> None:
        for message in messages:
            self.dashboard.update(message, wall, self.now)

    def change(
        self,
        dead: frozenset[NodeKey] = frozenset(),
        silent: Mapping[NodeKey, m.Silence] | None = None,
        hops: Mapping[NodeKey, NodeKey] | None = None,
        tcp: Mapping[NodeKey, int] | None = None,
        wall: int = WALL,
    ) -> None:
        tunnels = m.TcpTunnels(HOME.id, tcp or {}), m.TunnelsPolled(HOME.id, silent or {})
        states = path_states(agreed(HOME.id, hops or {}), *tunnels)
        view = View(HOME.id, OWN.key, self.members, dead, (), 51820, 1420, 25, states=states)
        plan = desired_state(view, lambda members: [ENDPOINT for _ in members])
        seen = {
            member.certified.wireguard: PeerStats(LOCAL if key in (tcp or {}) else ENDPOINT, 3.0, 0, 0)
            for key, member in self.members.items()
        }
        assert plan is not None
        self.feed(
            m.LivenessChanged(HOME.id, None, dead),
            m.PathStates(HOME.id, states),
            m.PeerStatsRead(HOME.id, seen),
            m.InterfaceApplied(HOME.id, plan),
            wall=wall,
        )

    def paths(self) -> dict[str, str]:
        rows = self.dashboard.members("home", None, WALL, NOW)["members"]
        return {row["name"]: row["path"] for row in rows if not row["self"]}

    def logged(self) -> list[tuple[str, str]]:
        """The changes of paths in the log: the name of the member, and the text."""
        events = self.dashboard.events("home", "", None, 50)["events"]
        return [(event["name"], event["text"]) for event in events if event["kind"] == "path"]

    def why(self, name: str) -> dict[str, Any]:
        return self.dashboard.why(name, WALL + 60, NOW)
