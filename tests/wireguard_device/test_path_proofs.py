"""An answer proves only the direct path that is being probed, and never the one that follows it."""

import pytest

from actors.wireguard_device.interface_planner import InterfacePlanner
from actors.wireguard_device.reports import TunnelReports
from scenarios.simulated.fakes import LiteralUnderlay
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.model.timeouts import TimeoutMargin
from smeg.model.tunnels.interface import PeerStats
from smeg.model.tunnels.path_state import AgreedPath, Agreement
from smeg.paths.endpoint_search import EndpointSearches
from smeg.paths.view import View
from tests.helpers.builders import WALL, MadeMesh, NodeStore, grant

HOME = MadeMesh("home")
RELAY = HOME.founder("relay")
OWN, OTHER = (HOME.founder(name, given=grant(Role.CLIENT)) for name in ("own", "other"))
OUTSIDE = Endpoint("198.51.100.2", 51820)


def proven_paths(path, answered):
    """What a poll reports while the tunnel has a session. `answered` are the members that have answered a probe."""
    store = NodeStore(HOME.id)
    for node in (RELAY, OWN, OTHER):
        store.take(node.documents())
    view = View(HOME.id, OWN.key, store.members, frozenset(), (), 51820, 1420, 25)
    planner = InterfacePlanner(view, LiteralUnderlay(), lambda: WALL)
    planner.handle(m.PathsChanged(HOME.id, {OTHER.key: Agreement(path, (OUTSIDE,))}))
    planned = planner.update_plan(0.0).peers
    reports = TunnelReports(planner, EndpointSearches(OWN.wireguard_key, TimeoutMargin()), tuple)
    stats = {OTHER.wireguard_key: PeerStats(OUTSIDE, 1.0, 92, 180)}
    return reports.evaluate(stats, planned, answered, 0.0).direct_works


def test_a_relayed_tunnel_needs_an_answered_probe() -> None:
    assert proven_paths(AgreedPath.PROBING, answered=set()) == set()
    assert proven_paths(AgreedPath.PROBING, answered={OTHER.key}) == {OTHER.key}


@pytest.mark.parametrize("answered", [set(), {OTHER.key}])
def test_a_path_in_use_leaves_no_proof_for_the_next_one(answered) -> None:
    """The Paths actor keeps the last report. After a move it would switch to a path that no probe has opened."""
    assert proven_paths(AgreedPath.DIRECT, answered) == set()
