"""Decides which service addresses this node serves in one mesh, and why it does not serve the others.

The mesh's setting names the providers, so nothing of this is in the node's configuration. A service whose health check
passes is shared like a subnet of one address. While a check has no verdict, the service stays as it was: a new one
waits, and one that was offered before a restart or with other ports stands. After a boot, all are new, so the host
does not even translate the address: whatever members believe, they reach no server that has not passed its check.
"""

from collections.abc import Collection, Mapping
from ipaddress import IPv4Address, IPv6Network

from smeg import messages as m
from smeg.documents.keys import NodeKey
from smeg.model.addressing.ipv4 import mapped
from smeg.model.membership.published_ports import published_ports
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.route_policy import PrefixFilter
from smeg.model.routes.shares import MAX_SHARES, Share
from smeg.model.routes.withheld_offers import FIREWALL_DROPS, Withheld
from smeg.model.service_permissions import share_of
from smeg.model.settings.service_addresses import ServiceAddress

IN_USERSPACE = "it uses userspace networking"
NOT_EXPORTED = "its exportRoutes forbids the address"
NO_ROOM = f"it can have only {MAX_SHARES} shared subnets and services"


class ProvidedServices:
    """The service addresses (virtual IPs with failover) of one mesh that name the node `own` as a provider."""

    def __init__(self, own: NodeKey) -> None:
        self._own = own
        self._eligible: list[ServiceAddress] = []
        """The services that this node would serve if their checks passed."""
        self.healthy: tuple[ServiceAddress, ...] = ()
        self.failures: Mapping[IPv6Network, str] = {}
        """Why this node does not serve an address, by its IPv4-mapped prefix."""
        self.impaired: Mapping[IPv6Network, str] = {}
        """Why a service among `healthy` is only a last resort."""
        self.report = m.ServicesChecked("", {})
        """The Prober's latest report."""
        self.own_address: IPv4Address | None = None
        self.domain = ""
        """The DNS domain of the mesh."""

    @property
    def shares(self) -> list[Share]:
        return [share_of(service) for service in self.healthy]

    @property
    def offers(self) -> frozenset[IPv6Network]:
        return frozenset(mapped(service.network) for service in self.healthy)

    @property
    def checks(self) -> tuple[m.ServiceCheck, ...]:
        checks = (self._check(service) for service in self._eligible)
        return tuple(check for check in checks if check is not None)

    def timing_out(self, marks: Withheld) -> frozenset[IPv4Address]:
        """The services that these published marks show as a last resort because of their checks."""
        by_checks = {prefix for prefix, reason in marks.items() if reason != FIREWALL_DROPS}
        return frozenset(service.address for service in self._eligible if mapped(service.network) in by_checks)

    def among(self, shares: Collection[Share]) -> tuple[ServiceAddress, ...]:
        """The healthy services that are in `shares`. The others wait for the initial sync."""
        return tuple(service for service in self.healthy if share_of(service) in shares)

    def without_services(self, shares: Collection[Share]) -> tuple[Share, ...]:
        locations = {share.location for share in self.shares}
        return tuple(share for share in shares if share.location not in locations)

    def inherit(self, facts: MeshFacts) -> None:
        """Adopt the offers that this node published before its restart."""
        published = {share.location for share in facts.shares.get(self._own, ())}
        self.healthy = tuple(service for service in self._named(facts) if share_of(service).location in published)

    def update(self, facts: MeshFacts, exports: PrefixFilter, shared_subnets: int) -> None:
        """Update `healthy` and `failures`. This node's other `shared_subnets` count towards the same limit."""
        named = self._named(facts)
        in_use = {service.address for service in self.healthy}

        failures = {}
        self._eligible = []
        # A new service must not take the room of one that is in use.
        for service in sorted(named, key=lambda service: service.address not in in_use):
            is_in_userspace = published_ports(facts.annexes, self._own) is not None
            if is_in_userspace:
                failures[mapped(service.network)] = IN_USERSPACE
            elif not exports.permits(service.network):
                failures[mapped(service.network)] = NOT_EXPORTED
            elif shared_subnets + len(self._eligible) >= MAX_SHARES:
                # Other members reject a longer list as a whole.
                failures[mapped(service.network)] = NO_ROOM
            else:
                self._eligible.append(service)
        self._eligible.sort(key=lambda service: service.name)

        healthy = []
        impaired = {}
        for service in self._eligible:
            fault = self._verdict(service)
            has_passed = fault == ""
            if fault and self._check(service) in self.report.last_resorts:
                impaired[mapped(service.network)] = fault
                healthy.append(service)
            elif fault:
                failures[mapped(service.network)] = fault
            elif has_passed or service.address in in_use:  # Without a verdict, a service stays as it was.
                healthy.append(service)
        self.healthy = tuple(healthy)
        self.failures = failures
        self.impaired = impaired

    def _named(self, facts: MeshFacts) -> list[ServiceAddress]:
        return facts.service_permissions.provided_by(self._own)

    def _verdict(self, service: ServiceAddress) -> str | None:
        """Why the check fails. Empty if it passes or the service has none, and None if that is not known yet."""
        if service.check_port is None:
            return ""
        check = self._check(service)
        return None if check is None else self.report.faults.get(check)

    def _check(self, service: ServiceAddress) -> m.ServiceCheck | None:
        if service.check_port is None or self.own_address is None:
            return None
        return m.ServiceCheck(
            address=service.address,
            target=self.own_address,
            port=service.check_port,
            path=service.check.path,
            host=f"{service.name}.{self.domain}",
            uses_tls=service.check.uses_tls_at(service.check_port),
            served_ports=tuple(range(each.first, each.last + 1) for each in service.ports if each.protocol == "tcp"),
        )
