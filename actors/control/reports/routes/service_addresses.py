"""Says who serves each service address (`name add --served-by`), and why its other providers do not.

Routing treats such an address as a shared subnet. Users never see it as one, so the reports on subnets leave it out.
"""

from collections.abc import Iterable, Iterator

from msgspec import Struct

from actors.control.reports.shared.mesh_view import MeshView
from smeg.commands.node import ServiceInUse
from smeg.commands.shares import ProviderRow, ServiceAddressRow
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.addressing import ipv4
from smeg.model.host_setup.kernel_routing import Address
from smeg.model.provider_states import NO_REPORT, ProviderState, provider_states
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.problems.routes import NO_PROVIDER, PROVIDER_UNAVAILABLE, SERVICE_ADDRESS_CONFLICT

_MAX_NOTES = 8


class ServiceReport(Struct, frozen=True):
    """A service address and the health of its providers, as this node (`own`) sees them."""

    view: MeshView
    own: NodeKey
    service: ServiceAddress
    providers: list[ProviderState]

    @property
    def title(self) -> str:
        return f"the service {self.service.name} in {self.view.name}"

    @property
    def has_address(self) -> bool:
        """False if an earlier service has the same."""
        return self.view.facts.service_permissions.holders[self.service.network].name == self.service.name

    @property
    def healthy(self) -> list[NodeKey]:
        return [each.node for each in self.providers if each.state == "healthy"]

    @property
    def offering(self) -> list[NodeKey]:
        """The providers that routing prefers to the `last_resorts`. A daemon that is down may only be restarting."""
        return [each.node for each in self.providers if each.state in ("healthy", "daemon-down")]

    @property
    def last_resorts(self) -> list[NodeKey]:
        return [each.node for each in self.providers if each.is_last_resort]

    @property
    def is_starting(self) -> bool:
        """Whether nothing is known against any provider, and none has reported its first check."""
        return all(each.reason == NO_REPORT for each in self.providers)

    @property
    def unavailable(self) -> list[ProviderState]:
        return [each for each in self.providers if each.state != "healthy"]

    @property
    def used(self) -> NodeKey | None:
        """The provider to which this node's connections go. A provider without a route uses itself."""
        prefix = ipv4.mapped(self.service.network)
        routes = self.view.routes.ipv4 if self.view.routes is not None else ()
        provider = next((route.via for route in routes if route.prefix == prefix), self.own)
        return provider if provider in (*self.offering, *self.last_resorts) else None

    def name_of(self, node: NodeKey) -> str:
        return "this node" if node == self.own else self.view.display_name(node)

    def describe_unavailable(self, provider: ProviderState) -> str:
        service = f"{self.service.name} in {self.view.name}"
        verb = "might not serve" if provider.state == "daemon-down" else "does not serve"
        if provider.is_last_resort:
            verb = "is only a last resort for"
        return f"{self.name_of(provider.node)} {verb} {service}: {provider.reason}"

    def row(self) -> ServiceAddressRow:
        used = self.used
        providers: list[ProviderRow] = [
            {
                **self.view.node_reference(each.node),
                "state": each.state,
                "reason": each.reason,
                "used": each.node == used,
                "last_resort": each.is_last_resort,
            }
            for each in self.providers
        ]
        return {
            "name": self.service.name,
            "mesh": self.view.name,
            "address": str(self.service.address),
            "ports": self.service.port_texts,
            "check": str(self.service.check),
            "selection": self.service.selection.value,
            "providers": providers,
        }

    def status_row(self) -> ServiceInUse:
        used = self.used
        provider = self.view.node_reference(used) if used is not None else None
        return {"name": self.service.name, "mesh": self.view.name, "provider": provider}


def service_reports(views: Iterable[MeshView], own: NodeKey) -> Iterator[ServiceReport]:
    for view in views:
        services = view.facts.settings.service_addresses
        for name, providers in provider_states(view.facts, view.pruned, view.down).items():
            yield ServiceReport(view, own, services[name], providers)


def service_at(views: Iterable[MeshView], own: NodeKey, address: Address) -> ServiceReport | None:
    holders = (each for each in service_reports(views, own) if each.has_address)
    return next((each for each in holders if each.service.address == address), None)


def service_notes(views: Iterable[MeshView], own: NodeKey) -> list[Problem]:
    """These are no problems of this node, even if it is the provider: the check of a standby database has to fail."""
    conflicts = []
    outages = []
    degraded = []
    for report in service_reports(views, own):
        if own in report.view.admin_nodes:
            conflicts += _address_conflicts(report)
        if report.is_starting:
            continue
        if not report.offering:
            reasons = "; ".join(f"{report.name_of(each.node)}: {each.reason}" for each in report.unavailable)
            outages.append(NO_PROVIDER.problem(f"{report.title} has no healthy provider ({reasons})"))
            continue
        for provider in report.unavailable:
            degraded.append(_unavailable_note(report, provider))
    return [*outages, *conflicts, *degraded][:_MAX_NOTES]


def _address_conflicts(report: ServiceReport) -> list[Problem]:
    """These come from concurrent admins, and from admins and subnet routers that do not know of services."""
    service = report.service
    facts = report.view.facts
    subject = f"the address {service.address} of {report.title}"
    causes = []
    if service.address not in facts.network:
        causes.append(f"is outside the mesh's network {facts.network}")
    if not report.has_address:
        causes.append(f"is also that of {facts.service_permissions.holders[service.network].name}")
    found = [SERVICE_ADDRESS_CONFLICT.problem(f"{subject} {cause}", name=service.name) for cause in causes]

    for node, shares in facts.shares.items():
        for share in shares:
            # A provider's offer has a chosen mapped subnet. Only automatic ones can lie in the services' /24.
            mapped = facts.mapped_subnets.get(share) if isinstance(share.mapped_subnet, int) else None
            if mapped is not None and service.address in mapped:
                router = report.view.display_name(node)
                message = f"{subject} hides one host of {mapped}, to which {router} maps {share.network}"
                found.append(SERVICE_ADDRESS_CONFLICT.problem(message, "mapped", node=router, subnet=share.network))
    return found


def _unavailable_note(report: ServiceReport, provider: ProviderState) -> Problem:
    name = report.view.display_name(provider.node)
    if provider.state == "failing":
        remedy = DEFAULT_REMEDY
    else:
        remedy = provider.state.replace("-", "_")  # The other hints are named after the states.
    return PROVIDER_UNAVAILABLE.problem(report.describe_unavailable(provider), remedy, name=name)
