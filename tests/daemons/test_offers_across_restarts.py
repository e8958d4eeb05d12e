"""An exit that uses another one and shares a network restarts unnoticed. The daemons run in virtual time."""

from ipaddress import IPv4Network

from smeg.documents.addresses import node_id
from smeg.model.addressing.ipv4 import mapped
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import MeshPolicy, RoutePolicy
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from tests.daemons.saved_annexes import annexes
from tests.mesh.worlds import UntracedWorld

OFFICE = IPv4Network("192.168.1.0/24")
EXIT = RoutePolicy(frozenset({DEFAULT_ROUTE}), ipv4=True)


def test_a_restart_changes_no_annex_even_if_the_host_is_slow_to_report() -> None:
    world = UntracedWorld(46, 2)
    far, home = world.hosts
    far.start(routes=EXIT)
    home.start()
    world.run(1.0)
    far.ask("new-mesh", name="left")
    home.ask("join-mesh", token=far.ask("invite", mesh="left", exit=True, prefixes=[str(OFFICE)])["token"])
    through_far = MeshPolicy(accept_defaults=True, exit=node_id(far.key))
    chained = replace(EXIT, general=through_far, chains_exits=True, shares=(Share(OFFICE, "office"),))
    home.kill()
    world.run(1.0)
    home.start(routes=chained)
    world.run(6.0)
    before = annexes(far, home)
    assert {"exit-chain", "offer:::/0", "shares"} <= set(before)
    home.kill()
    home._open_backend = lambda spec: home.backend  # The kernel keeps the interface.
    world.run(0.5)
    home.start(routes=replace(chained, awaits_host=True))
    world.run(0.5)
    assert [(route.prefix, route.via) for route in home.dashboard.find("left").chosen_routes] == [
        (DEFAULT_ROUTE, far.key)
    ]
    world.run(10.0)
    assert annexes(far, home) == before
    assert mapped(OFFICE) in {route.prefix for route in far.dashboard.find("left").routes.ipv4}
