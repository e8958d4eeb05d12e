"""Lists the exit nodes for `smeg-cli exit list` and `status`, and which of them this node uses.

An exit node can itself use one, its upstream. To avoid loops, it publishes that choice in an annex (`ExitChain`).
It withholds the default route while it cannot forward traffic. In the JSON, `or_direct` turns the kill switch off, and
`local_names` lets queries to the LAN's DNS server bypass the exit node. `view.table` has a mesh's members by key.
"""

from collections.abc import Collection, Iterator, Mapping

from actors.control.reports.routes.withheld_offers import last_resort_reasons, withheld_routes
from actors.control.reports.shared.mesh_view import MeshView
from smeg.acl.denied_exits import denied_exits
from smeg.commands.exits import ExitList, ExitRow, WithheldExit
from smeg.commands.node import ExitStatus
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.routes.advertised_routes import may_advertise
from smeg.model.routes.advertisement_labels import advertised
from smeg.model.routes.exit_chains import ExitChain, chain_of
from smeg.model.routes.load_balancing import DEFAULT_ROUTE, is_part_of_default
from smeg.model.routes.route_policy import RoutePolicy

Chains = Mapping[NodeKey, ExitChain]


def exit_list(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> ExitList:
    upstreams: set[str] = set()
    exits: list[ExitRow] = []
    withheld: list[WithheldExit] = []
    for view in views:
        chains = _exit_chains(view)
        upstreams.update(_own_upstreams(view, chains, own, policy))
        exits += _exit_rows(view, chains, own)
        withheld += _withheld_rows(view, chains, own)

    choices = (policy.of(view.id, view.name).exit for view in views)
    return {
        "uses": policy.uses_exit,
        "chosen": next(filter(None, choices), ""),
        "uses_exits": sorted(upstreams),
        "paused_until": policy.paused_until or None,
        "or_direct": policy.or_direct,
        "local_names": policy.local_names,
        "exceptions": policy.exit_exceptions.texts(),
        "offers": policy.is_exit,
        "exits": exits,
        "withheld": withheld,
        "meshes": [{**view.reference, "may_offer": own in view.table and _may_be_exit(view, own)} for view in views],
    }


def exit_status(views: Collection[MeshView], own: NodeKey, policy: RoutePolicy) -> ExitStatus | None:
    """None if this node is not set to use an exit node."""
    if not policy.uses_exit and not policy.paused_until:
        return None
    status: ExitStatus = {
        "chosen": sorted({name for view in views for name in chosen_exit_names(view, own, policy)}),
        "uses_any": not any(policy.of(view.id, view.name).exit for view in views),
        "used": sorted({view.display_name(key) for view in views for key in exits_in_use(view)}),
        "paused_until": policy.paused_until or None,
        "exceptions": policy.exit_exceptions.texts(),
    }
    for view in views:
        if view.ipv4_clash is not None and view.ipv4_clash.internet is not None:
            status["ipv4"] = view.ipv4_clash.internet
    return status


def exit_nodes(view: MeshView) -> list[NodeKey]:
    """All of a mesh, including those that are offline or withhold their default route."""
    return list(_exit_chains(view))


def chosen_exits(view: MeshView, own: NodeKey, policy: RoutePolicy) -> list[NodeKey]:
    """The exit nodes of a mesh that this node is set to use, whether the access rules allow them or not."""
    if not policy.uses_exit:
        return []
    settings = policy.of(view.id, view.name)
    return [key for key in exit_nodes(view) if key != own and settings.accepts_member_as_exit(key, view.table)]


def chosen_exit_names(view: MeshView, own: NodeKey, policy: RoutePolicy) -> list[str]:
    """The exit nodes of a mesh that this node is set to use, whether they are alive or not."""
    chains = _exit_chains(view)
    names = {node_id(key): view.display_name(key) for key in chains}
    return [names.get(each, each) for each in _own_upstreams(view, chains, own, policy)]


def _exit_chains(view: MeshView) -> Chains:
    """The upstream choice of each exit node, including those that withhold their default route."""
    annexes = view.facts.annexes
    keys = {each.node for each in withheld_routes(view) if each.prefix == DEFAULT_ROUTE}
    keys |= {key for key in annexes.keys() & view.table.keys() if advertises_exit(view, key)}
    return {key: chain_of(annexes[key]) for key in sorted(keys)}


def exits_in_use(view: MeshView) -> set[NodeKey]:
    """The exit nodes that are next hops for the default route, or for a part of it."""
    return {route.via for route in view.chosen_routes if is_part_of_default(route.prefix)}


def _exit_rows(view: MeshView, chains: Chains, own: NodeKey) -> Iterator[ExitRow]:
    used = exits_in_use(view)
    impairments = last_resort_reasons(view)
    denied = denied_exits(view.facts, own)
    for key in chains:
        if key != own and advertises_exit(view, key):
            yield {
                **view.advertiser(key, own),
                "denied": key in denied,
                "used": key in used,
                "ipv4": ipv4.LABEL in view.facts.annexes[key],
                **view.ipv4_conflict,
                "uses": _upstreams_of(key, chains),
                "impairment": impairments.get((key, DEFAULT_ROUTE), ""),
            }


def _withheld_rows(view: MeshView, chains: Chains, own: NodeKey) -> Iterator[WithheldExit]:
    """Leaves out an exit node that is degraded, but still advertises the route as a last resort."""
    denied = denied_exits(view.facts, own)
    for each in withheld_routes(view):
        if each.prefix == DEFAULT_ROUTE and not each.is_last_resort:
            yield {
                **view.advertiser(each.node, own),
                "denied": each.node in denied,
                "reason": each.reason,
                "uses": _upstreams_of(each.node, chains),
            }


def _upstreams_of(key: NodeKey, chains: Chains) -> list[str]:
    """The ids of an exit node's upstreams: those that it names or, if it accepts any, all that cause no loop."""
    chain = chains[key]
    user = node_id(key)
    if chain.named or not chain.is_open:  # An open chain accepts any upstream.
        return list(chain.named)
    return [node_id(other) for other, each in chains.items() if each.may_be_used_by(user, uses_any=True)]


def _own_upstreams(view: MeshView, chains: Chains, own: NodeKey, policy: RoutePolicy) -> list[str]:
    """The ids of the exit nodes that this node is set to use. If none is configured, any allowed, loop-free one.
    If no member matches the configured name or id, the result is that text."""
    settings = policy.of(view.id, view.name)
    if not policy.uses_exit or not settings.accept_defaults:
        return []
    if settings.exit:
        matching = [node_id(key) for key in chains if settings.accepts_member_as_exit(key, view.table)]
        return matching or [settings.exit]
    user = node_id(own)
    denied = denied_exits(view.facts, own)
    upstreams = []
    for key, chain in chains.items():
        # Only an exit node can be part of a loop.
        is_loop_free = not policy.is_exit or chain.may_be_used_by(user, uses_any=True)
        if is_loop_free and key != own and key not in denied:
            upstreams.append(node_id(key))
    return upstreams


def advertises_exit(view: MeshView, key: NodeKey) -> bool:
    """Whether a member advertises the default route, and is allowed to. `key` must be a member with annexes."""
    return _may_be_exit(view, key) and DEFAULT_ROUTE in advertised(view.facts.annexes[key])


def _may_be_exit(view: MeshView, key: NodeKey) -> bool:
    return may_advertise(view.table[key].certified.grant, DEFAULT_ROUTE)
