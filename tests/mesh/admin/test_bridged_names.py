"""An admin names a machine that is two bridges away."""

from ipaddress import IPv6Address
from typing import Any

import pytest

from actors.control.reports.details import describe_host_or_record
from scenarios.simulated.simulation import Host, World
from smeg import messages as m
from smeg.dns.zone import Zone
from smeg.errors import LocalError
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.util.replacing import replace
from tests.helpers.mesh_facts import facts_changed
from tests.mesh.worlds import UntracedWorld


@pytest.fixture
def world() -> World:
    """The meshes work, lab and partner in a row. `erp` in work names the last host, which is only in partner."""
    world = UntracedWorld(1, 4)
    laptop, first, second, far = world.hosts
    for host in world.hosts:
        host.start(routes=RoutePolicy(general=MeshPolicy(bridge=host in (first, second))))
    world.run(1.0)
    for mesh, admin, other in (("work", laptop, first), ("lab", first, second), ("partner", second, far)):
        admin.ask("new-mesh", name=mesh)
        other.ask("join-mesh", token=admin.ask("invite", mesh=mesh)["token"])
    world.run(30.0)
    laptop.ask("add-name", mesh="work", name="erp", target=address_of(far))
    world.run(3.0)
    return world


def show(host: Host, text: str | None) -> Any:
    return describe_host_or_record(host.dashboard, text, None, 0.0, host.runtime.wall())


def address_of(host: Host) -> str:
    return show(host, None)["address"]


def update(zone: Zone, host: Host) -> tuple[object, ...]:
    """Give the zone the host's state of work. Returns the addresses of `erp`."""
    view = host.dashboard.find("work")
    zone.update(m.MeshStarted(view.id, "work", "fd00::1", "smeg-work"))
    zone.update(replace(facts_changed(view.id, view.facts.members), facts=view.facts))
    return zone.find(("erp", "work", "smeg")).records.get("AAAA", ())


def test_the_name_resolves_while_a_bridge_leads_there(world: World) -> None:
    laptop, first, _, far = world.hosts
    address, zone = address_of(far), Zone(())
    for member in (first, laptop):
        assert update(zone, member) == (IPv6Address(address),)
        assert show(member, "erp")["address"] == show(member, "erp")["given_name"]["target"] == address
    assert laptop.dashboard.lookup(laptop.runtime.wall()).resolve_record("erp") == address
    assert ("erp", (IPv6Address(address),)) in [(label, found) for label, _, found in zone.host_entries()]

    first.ask("leave-mesh", mesh="lab", force=True)
    world.run(60.0)
    assert update(zone, laptop) == ()
    assert show(laptop, "erp")["given_name"]["state"] == "no-target"
    assert "no bridge leads" in show(laptop, "erp")["problem"]["message"]


@pytest.mark.slow
def test_other_addresses_and_a_site_are_refused(world: World) -> None:
    laptop, *_, far = world.hosts
    for target in ("fd00::7", "2001:db8::7", "::ffff:192.168.1.20", "::"):
        with pytest.raises(LocalError, match="no bridge leads to it"):
            laptop.ask("add-name", mesh="work", name="git", target=target)
    with pytest.raises(LocalError, match="is a bridged address"):
        laptop.ask("add-name", mesh="work", name="git", target=address_of(far), site="office")
