"""Selects the members and services that a sender watches.

A name is bound to a key once. So a member stays watched after a rename, and cannot hide by taking an ignored name.
"""

from collections.abc import Collection, Mapping

from smeg.commands.values import SHORT_ID_LENGTH
from smeg.crdt.name_conflicts import name_keepers
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.alerts.subscription import TAG_PREFIX, Subscription
from smeg.model.membership.members import Members
from smeg.model.membership.name_resolution import (
    NameResolver,
    ambiguous_name_error,
    describe_member,
    member_candidates,
    unknown_node,
)
from smeg.model.membership.precedence import prefer_permanent, tenure_of
from smeg.model.mesh_facts import MeshFacts


class Selection:
    """Applies selectors to one state of a mesh."""

    def __init__(self, members: Members, facts: MeshFacts, own: NodeKey) -> None:
        self._members = members
        self._facts = facts
        self._own = own

    def bind_strictly(self, subscription: Subscription, pruned: frozenset[NodeKey]) -> dict[str, NodeKey]:
        """For a command. Raises `LocalError` unless each name means one member."""
        resolver = NameResolver(member_candidates(self._members))
        bindings = {}
        for name in subscription.names:
            field = "watch" if name in subscription.watch else "ignore"
            found = self._meanings(resolver, name)
            if not found:
                raise unknown_node(name, names=resolver.names()).about(field)
            if len(found) > 1:
                candidates = [describe_member(self._members[key], key in pruned) for key in found]
                raise ambiguous_name_error(name, candidates).about(field)
            if found == [self._own] and name in subscription.watch:
                hint = f"run `smeg-cli notify add URL --watch {name}` on another member"
                message = f"{name} is this node, which cannot report its own outage"
                raise LocalError("bad-argument", message, hint).about(field)
            bindings[name] = found[0]
        return bindings

    def bind_missing(self, subscription: Subscription, bindings: Mapping[str, NodeKey]) -> Mapping[str, NodeKey]:
        """For the configuration, which may name a machine that joins later, or that is reinstalled."""
        missing = [name for name in subscription.names if bindings.get(name) not in self._members]
        if not missing:
            return bindings
        # A short id prefix would match some member by chance, while the one with that name has yet to join.
        resolver = NameResolver(member_candidates(self._members), shortest=SHORT_ID_LENGTH)
        completed = dict(bindings)
        for name in missing:
            found = self._meanings(resolver, name)
            if len(found) == 1:
                completed[name] = found[0]
        return completed

    def watched(self, subscription: Subscription, bindings: Mapping[str, NodeKey]) -> frozenset[NodeKey]:
        if subscription.watch:
            wanted = self._matching(subscription.watch, bindings)
        else:
            wanted = {key for key, member in self._members.items() if not member.is_temporary}
        return frozenset(wanted - self._matching(subscription.ignore, bindings) - {self._own})

    def watched_services(self, subscription: Subscription, bindings: Mapping[str, NodeKey]) -> frozenset[str]:
        """All of them, or with `--watch` those that a watched member provides."""
        services = self._facts.settings.service_addresses
        if not subscription.watch:
            return frozenset(services)
        # An evicted provider is no longer watched, but its service may now have none.
        named = {bindings[each] for each in subscription.watch if each in bindings}
        members = self.watched(subscription, bindings) | named.difference(self._members)
        return frozenset(name for name, service in services.items() if not members.isdisjoint(service.providers))

    def unmatched(self, subscription: Subscription, bindings: Mapping[str, NodeKey]) -> list[str]:
        """The selectors to watch that match no member."""
        return [each for each in subscription.watch if not self._matching([each], bindings)]

    def _meanings(self, resolver: NameResolver[NodeKey], name: str) -> list[NodeKey]:
        namesakes = prefer_permanent(resolver.meanings(name), lambda key: tenure_of(self._members[key]))
        return name_keepers(self._members, namesakes)

    def _matching(self, selectors: Collection[str], bindings: Mapping[str, NodeKey]) -> set[NodeKey]:
        bound = (bindings[each] for each in selectors if each in bindings)
        found = {key for key in bound if key in self._members}
        tags = {each.removeprefix(TAG_PREFIX) for each in selectors if each.startswith(TAG_PREFIX)}
        if tags:
            found.update(key for key, member in self._members.items() if tags & self._facts.tags_of(member))
        return found
