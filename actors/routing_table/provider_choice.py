"""Chooses the provider to which this node sends the connections for each service address.

It chooses only among the best providers, by the ranking of subnet routers (`best_routers`). The service's `Selection`
decides among those. The node's devices and containers use the same provider, so together they count as one user.
"""

from collections.abc import Collection, Mapping, Sequence
from ipaddress import IPv4Network

from actors.routing_table.router_choice import Health, best_routers
from smeg.documents.keys import NodeKey
from smeg.model.addressing import ipv4
from smeg.model.mesh_facts import MeshFacts
from smeg.model.provider_states import provider_states
from smeg.model.routes.load_balancing import choose_exit
from smeg.model.routes.shares import Location, Share
from smeg.model.settings.service_addresses import Selection, ServiceAddress


class ProviderChoice:
    """The choices of the node `own` in one mesh."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._awaited: Mapping[IPv4Network, Sequence[NodeKey]] = {}
        """The earlier providers that have not reported a check since this node became a user. The offers of a new
        service arrive in any order, and a standby with a quicker check must not keep all users."""

    def choose(
        self,
        facts: MeshFacts,
        shared: Mapping[NodeKey, Collection[Share]],
        health: Health,
        before: Mapping[IPv4Network, NodeKey],
    ) -> dict[IPv4Network, NodeKey]:
        """The provider for each service that has one. It may be this node. `shared` has the offers of all members."""
        offers: dict[Location, dict[NodeKey, Share]] = {}
        for node, shares in shared.items():
            for share in shares:
                offers.setdefault(share.location, {})[node] = share

        chosen = {}
        awaited = {}
        for service in facts.service_permissions.holders.values():
            offering = offers.get((service.name, service.network), {})
            previous = before.get(service.network)
            best = best_routers(offering, health, previous)
            if not best:
                continue
            provider = chosen[service.network] = self._choose_among(service, best, previous)
            if service.selection is Selection.ORDERED:
                unreported = service.providers if previous is None else self._awaited.get(service.network, ())
                awaited[service] = [node for node in _earlier(service, provider) if node in unreported]

        self._awaited = self._still_starting(facts, health, awaited)
        return chosen

    def _choose_among(self, service: ServiceAddress, best: Collection[NodeKey], previous: NodeKey | None) -> NodeKey:
        first = next((node for node in service.providers if node in best), min(best))
        if service.selection is Selection.FAILBACK:
            return first
        if self._own in best:
            return self._own
        if service.selection is Selection.BALANCE:
            return choose_exit(self._own, ipv4.mapped(service.network), dict.fromkeys(best, 1))

        has_earlier_reported = any(node in best for node in self._awaited.get(service.network, ()))
        if previous is not None and previous in best and not has_earlier_reported:
            return previous
        return first if service.selection is Selection.ORDERED else min(best)

    @staticmethod
    def _still_starting(
        facts: MeshFacts, health: Health, awaited: Mapping[ServiceAddress, Sequence[NodeKey]]
    ) -> dict[IPv4Network, list[NodeKey]]:
        if not any(awaited.values()):
            return {}
        states = provider_states(facts, health.pruned, health.stopped)
        # A new node may get a provider's record later than the offer of another one.
        starting = ("pending",) if health.knows_all_members else ("pending", "removed")
        found = {}
        for service, nodes in awaited.items():
            unreported = {each.node for each in states[service.name] if each.state in starting}
            found[service.network] = [node for node in nodes if node in unreported]
        return found


def _earlier(service: ServiceAddress, provider: NodeKey) -> Sequence[NodeKey]:
    providers = service.providers
    return providers[: providers.index(provider)] if provider in providers else providers
