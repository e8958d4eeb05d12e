"""Meshes whose members offer and use exit nodes."""

from smeg import messages as m
from smeg.config.configuration import parse
from smeg.documents.addresses import node_id
from smeg.documents.keys import node_key
from smeg.model.addressing import ipv4
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import RoutePolicy
from smeg.util.replacing import replace
from tests.helpers.builders import secret
from tests.routing_table.routed_meshes import Daemon, Meshes

ANY = ""


def id_of(label: str) -> str:
    return node_id(node_key(secret(f"person/{label}")))


def policy(uses: str | None = None, offer: bool = True, or_direct: bool = False) -> RoutePolicy:
    """The policy after `exit offer`, and after `exit use` unless `uses` is None."""
    switch = ExitOverride(uses is not None, id_of(uses) if uses else "", or_direct, offer)
    return replace(parse("backend: dry-run", "node.yaml"), exit=switch).routes


def mesh_of(**policies: RoutePolicy) -> Meshes:
    world = Meshes("a")
    for label, each in policies.items():
        world.add(label, "a", each)
    world.settle()
    return world


def used(world: Meshes) -> dict[str, str]:
    """The exit of each living member that has one. It is the same for both families."""
    names, found = {each.key: each.label for each in world.daemons.values()}, {}
    for daemon in (each for each in world.daemons.values() if each.alive):
        routes = daemon.routes.values()
        six = [names[route.via] for each in routes for route in each.routes if route.prefix == DEFAULT_ROUTE]
        assert six == [names[route.via] for each in routes for route in each.ipv4 if route.prefix == ipv4.ALL_IPV4]
        found |= dict.fromkeys([daemon.label], six[0]) if six else {}
    return found


def offers(daemon: Daemon) -> bool:
    return any(DEFAULT_ROUTE in each.advertisements for each in daemon.advertisements.values())


def switch(world: Meshes, **policies: RoutePolicy) -> None:
    """Give commands on several members at the same moment."""
    for label, each in policies.items():
        world.daemons[label].table.handle(m.Reconfigured(label, 25, each), world.now)
    world.wait()
