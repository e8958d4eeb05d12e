"""The answers of `rules status` and `why`, in a simulated mesh with a bridge to another one."""

from typing import Any

import pytest

from actors.control.reports.access.rules import RulesReport
from actors.control.reports.queries import QUERIES, Query
from scenarios.simulated.simulation import World
from smeg.commands.rules import ALLOWED
from smeg.documents.keys import wireguard_text, x25519_public
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import derived_network
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.model.routes.shares import mapped_subnet_of
from smeg.util.replacing import replace
from tests.acl.offices import offices
from tests.control.route_views import views
from tests.helpers.builders import WALL, secret
from tests.mesh.worlds import UntracedWorld

RULES = """allow:
  - {from: host2}
  - {from: [mesh:work, phone], to: host2, ports: http}
"""


@pytest.fixture(scope="module")
def world() -> World:
    world = UntracedWorld(38, 2, routes=RoutePolicy(general=MeshPolicy(bridge=True)))
    world.start()
    world.form()
    admin = world.hosts[0]
    admin.ask("new-mesh", name="work")
    admin.ask("add-static", mesh="demo", name="phone", wireguard=wireguard_text(x25519_public(secret("phone"))))
    world.run(2.0)
    admin.ask("rules-apply", mesh="demo", text=RULES)
    world.run(1.0)
    return world


def report(world: World) -> RulesReport:
    admin = world.hosts[0]
    return admin.dashboard.rules("demo", admin.runtime.wall())


def test_status_names_the_sources_whose_addresses_prove_nothing(world: World) -> None:
    phone, bridged = report(world).show()["unproven"]
    assert "from phone: a device's peer" in phone
    assert "from mesh:work: any bridge" in bridged


def test_status_names_the_clients_of_a_relay_without_net_raw(world: World) -> None:
    view = world.hosts[0].dashboard.find("demo")
    relay, client = (view.table[host.key] for host in world.hosts)
    changed = {
        relay.key: replace(relay, record=replace(relay.record, relays=False)),
        client.key: replace(client, acts_as_client=True),
    }
    members = replace(view.members, members=view.table.change(changed))
    found = RulesReport(replace(view, members=members), {}, world.hosts[0].runtime.wall()).show()
    assert found["unproven"][-1].endswith("from host2: a relay decrypts such packets, because it lacks NET_RAW")


@pytest.mark.parametrize(
    ("source", "destination", "port", "line"),
    [
        ("mesh:work", "host2", "80", 3),
        ("mesh:work", "host2", "22", None),
        ("host2", "8.8.8.8", "443", 2),
        ("host1", "8.8.8.8", "443", None),
    ],
)
def test_why_knows_other_meshes_and_the_internet(world: World, source, destination, port, line) -> None:
    assert report(world).why(source, destination, port)["line"] == line


def test_why_does_not_answer_for_another_mesh(world: World) -> None:
    with pytest.raises(LocalError, match="neither in demo nor shared there"):
        report(world).why("host2", "mesh:work", "80")


def why(world: World, source: str, destination: str, port: str) -> dict[str, Any]:
    bridge, arguments = world.hosts[0], {"source": source, "destination": destination, "port": port}
    return QUERIES[ALLOWED](Query(bridge.dashboard, 0.0, bridge.runtime.wall()), arguments)


def test_why_reports_an_ambiguous_name_before_an_unknown_one(world: World) -> None:
    with pytest.raises(LocalError) as raised:
        why(world, "all", "host2", "80")
    assert raised.value.problem.code == "ambiguous-node"


def test_why_asks_both_meshes_of_the_same_name(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    bridge = world.hosts[0]
    bridge.ask("rules-apply", mesh="work", text="allow: [{from: mesh:demo, ports: ssh}]")
    world.run(1.0)
    monkeypatch.setattr(bridge.dashboard.find("work"), "name", "demo")
    assert why(world, "host2", "host1", "80")["notes"] == ["this is about demo; at its address in demo, it is refused"]


def test_why_asks_the_mesh_that_has_the_address_of_a_bridge(world: World) -> None:
    bridge = world.hosts[0]
    bridge.ask("rules-apply", mesh="work", text="allow: [{from: mesh:demo, ports: ssh}]")
    world.run(1.0)
    in_work = bridge.dashboard.find("work").address
    asked = [why(world, "HOST2", in_work, port) for port in ("22", "80")]
    assert [(each["mesh"], each["allowed"]) for each in asked] == [("work", True), ("work", False)]
    by_name = why(world, "host2", "host1", "80")
    assert (by_name["mesh"], by_name["allowed"]) == ("demo", True)
    assert "at its address in work, it is refused" in by_name["notes"][0]


def test_why_does_not_lead_into_an_isolated_mesh() -> None:
    world = UntracedWorld(38, 2)
    world.start()
    world.form()
    both = world.hosts[0]
    both.ask("new-mesh", name="work")
    both.ask("rules-apply", mesh="demo", text="allow: [{from: host1}]")
    world.run(2.0)
    isolated = why(world, "host2", both.dashboard.find("work").address, "22")
    assert (isolated["allowed"], isolated["reason"]) == (False, "no bridge leads from the mesh of host2 to work")
    assert why(world, "host2", "host1", "22")["notes"] == []


def test_why_answers_for_a_machine_in_a_network_that_is_shared_both_ways() -> None:
    meshes = offices(east=True, west=False)
    mesh = meshes["a"].id
    found = RulesReport(views(meshes, meshes.daemons["server"])[mesh], {}, WALL)
    for site, allowed in (("east", True), ("west", False)):
        (share,) = meshes.daemons[site].routes[mesh].shares
        for source in (f"site:{site}", str(mapped_subnet_of(derived_network(mesh), share)[20])):
            assert found.why(source, "server", "22")["allowed"] is allowed
