"""Chooses the upstream servers for a name by the rules of systemd-resolved (systemd-resolved.service(8), "Protocols and
Routing"). A *scope* is resolved's word for the servers of one link, or for the global servers."""

from collections.abc import Collection, Iterable, Mapping

from msgspec import Struct

from smeg.util.domains import with_parents
from smeg.util.replacing import replace

ROOT = "."
"""The domain that contains every name. resolved shows it as `~.`."""


class Scope(Struct, frozen=True):
    servers: Mapping[tuple[str, int], str | None]
    """The address and port of each server, in the order of asking, with the interface by which its queries leave."""
    domains: frozenset[str] = frozenset()
    """Routing domains and search domains."""
    is_default_route: bool = True
    """Whether the scope gets the names that are in no scope's domains."""
    demands_tls: bool = False

    def without(self, servers: Collection[tuple[str, int]]) -> Scope:
        return replace(self, servers={each: link for each, link in self.servers.items() if each not in servers})


def scopes_for(name: str, scopes: Iterable[Scope]) -> list[Scope]:
    """The scopes that have the longest domain of the name, or else the default routes. All are asked at once."""
    usable = [scope for scope in scopes if scope.servers]
    for domain in (*with_parents(name), ROOT):
        if found := [scope for scope in usable if domain in scope.domains]:
            return found
    return [scope for scope in usable if scope.is_default_route]
