"""Evaluates the result of a host's setup: its problems, and the reports for other actors.

A `Layout` says which role each of the host's networks has. Its `facts` are a snapshot of the kernel's network state.
"""

from collections.abc import Iterator, Mapping
from functools import cached_property
from ipaddress import IPv4Address, ip_network

from msgspec import Struct, field

from actors.host.devices import blocked_problem, device_dns_problem, device_services
from actors.host.forwarding import ForwardingPlan, forwards
from actors.host.layout import Layout
from actors.host.offer_checks import OfferResults, SetupProblems, check_offers
from actors.host.rule_conflicts import rule_problems
from smeg import messages as m
from smeg.errors import Problem
from smeg.model.host_setup.firewall_openings import Opening
from smeg.model.host_setup.host_plan import HostPlan, MeshOnHost, Sysctls
from smeg.model.routes.exit_choice import EXIT_DNS_IPS
from smeg.problems import host as kinds
from smeg.problems.exits import RESOLVER_LINK_LOCAL
from smeg.problems.kind import DEFAULT_REMEDY
from smeg.problems.names import CONTAINER_DNS_UNUSABLE
from smeg.problems.nftables import NftError, nft_remedy, owned_table_remedy
from smeg.util.replacing import replace

_SYSTEMD_RESOLVED_STUB = IPv4Address("127.0.0.53")
_CLASH_FOR_MEMBERS = "this host has no IPv4 in the mesh, because one of its networks overlaps that of the mesh"
"""The reason for a failed offer is published, so it must not name the host's own networks."""


class ApplyResult(Struct, frozen=True):
    """The errors of applying a plan, each empty if that part has worked, and the resulting sysctls. The tables are
    those of nftables. `boot_problem` says why the kill switch could not be saved for the next boot."""

    table_error: NftError | None = None
    bridge_table_error: NftError | None = None
    kill_switch_remains: bool = False
    """Whether the kill switch is still in the kernel although it is no longer wanted."""
    owned_table_error: str = ""
    """Why the copies of the tables that other processes cannot flush (`flags owner`) are missing."""
    boot_problem: Problem | None = None
    routing_problems: tuple[Problem, ...] = ()
    sysctl_problem: Problem | None = None
    sysctls: Sysctls = field(default_factory=dict)
    blocked_openings: Mapping[Opening, Problem] = field(default_factory=dict)
    """The forwarded traffic that a foreign firewall still blocks."""
    firewall_failures: tuple[str, ...] = ()
    """The errors with foreign firewalls that block no traffic."""

    @property
    def is_worth_retrying(self) -> bool:
        is_retryable = self.table_error and not self.table_error.is_missing
        return bool(is_retryable or self.boot_problem or self.routing_problems or self.blocked_openings)


class Outcome(Struct, frozen=True, dict=True):
    """One attempt to set up the host, with the problems and reports that follow from it."""

    layout: Layout
    plan: HostPlan
    applied: ApplyResult
    dns_problem: Problem | None = None  # Why the daemon cannot answer the queries of devices or exit node users.

    @cached_property
    def problems(self) -> list[Problem]:
        return list(self._problems())

    def _problems(self) -> Iterator[Problem]:
        applied = self.applied
        yield from rule_problems(self.layout)
        yield from self.exit_problems()
        yield from self._table_problems()
        yield from self._resolver_problems()
        yield from (clash.problem for clash in self.plan.clashes.values())

        if applied.sysctl_problem is not None:
            yield applied.sysctl_problem
        for mesh in self.layout.meshes:
            yield from filter(None, (self._sysctl_off_problem(mesh, 4), self._sysctl_off_problem(mesh, 6)))
        yield from applied.blocked_openings.values()

        if (self.layout.is_exit or self.layout.answers_devices) and self.dns_problem is not None:
            yield self.dns_problem
        if self.layout.answers_devices and applied.table_error:
            yield device_dns_problem(applied.table_error)
        error = applied.table_error
        if self.layout.settings.answers_containers and error:
            message = f"containers cannot resolve names, because nftables rejected a table: {error}"
            yield CONTAINER_DNS_UNUSABLE.problem(message, nft_remedy(error))

    def exit_problems(self) -> Iterator[Problem]:
        """The problems that make `smeg-cli exit use` fail."""
        applied = self.applied
        error = self.applied.table_error
        if applied.kill_switch_remains and error:
            message = f"the kill switch could not be removed: {error}"
            yield kinds.KILL_SWITCH_NOT_REMOVED.problem(message, nft_remedy(error))
        if self.layout.has_kill_switch and error:
            message = f"internet traffic can bypass the exit node, because nftables rejected a table: {error}"
            yield kinds.KILL_SWITCH_INACTIVE.problem(message, nft_remedy(error))
        if problem := applied.boot_problem:
            message = "the kill switch will not match the exit node setting after a reboot"
            yield kinds.KILL_SWITCH_INACTIVE.caused_by(problem, message)
        for problem in applied.routing_problems:
            yield kinds.HOST_NOT_SET_UP.caused_by(problem, "a route or an address is missing")

    def _resolver_problems(self) -> Iterator[Problem]:
        layout = self.layout
        servers = [each for each in layout.facts.resolvers if each != _SYSTEMD_RESOLVED_STUB]
        is_blocking = layout.sends_dns_to_exit and not layout.settings.exit.or_direct  # No fallback without the exit.
        are_all_link_local = all(each.version == 6 and each.is_link_local for each in servers)
        if is_blocking and servers and are_all_link_local:
            message = f"queries for this host's DNS server {servers[0]} cannot go through the exit node"
            yield RESOLVER_LINK_LOCAL.problem(message)

    def _table_problems(self) -> Iterator[Problem]:
        layout = self.layout
        error = self.applied.table_error
        needs_guard = self.plan.packet_path is not None  # Only this nftables table guards the mesh addresses.
        if error and needs_guard:
            message = f"hosts on the LAN can reach services on this host's mesh addresses: {error}"
            yield kinds.MESH_ADDRESSES_EXPOSED.problem(message, nft_remedy(error))

        needs_nat = layout.is_exit or layout.own_subnets or layout.device_networks or any(layout.service_addresses())
        if error and needs_nat:
            yield _nat_problem(error)

        if (why_not := self.applied.bridge_table_error) and not error:
            message = f"this host may redirect the DNS queries of its bridged VMs: {why_not}"
            yield kinds.BRIDGE_TABLE_MISSING.problem(message, nft_remedy(why_not))

        if why := self.applied.owned_table_error:
            message = f"after a reload of the firewall, smegmesh's tables are missing for a moment: {why}"
            yield kinds.TABLES_NOT_OWNED.problem(message, owned_table_remedy(why))

    def _sysctl_off_problem(self, mesh: MeshOnHost, family: int) -> Problem | None:
        forwarding = ForwardingPlan(self.layout, is_filtered=not self.applied.table_error)
        outward = forwarding.to_other_networks(mesh, family)
        if not outward and not forwarding.between_members(mesh, family):
            return None

        outside = [link.name for link in forwarding.outer_links(6)] if family == 6 else forwarding.enabled_interfaces(4)
        interfaces = [mesh.interface, *outside] if outward else [mesh.interface]
        if all(forwards(self.applied.sysctls, name, family) for name in interfaces):
            return None

        between = "its networks and the mesh" if outward else f"members that reach each other through {mesh.interface}"
        message = f"this host does not forward IPv{family} packets between {between}"
        return kinds.NO_FORWARDING.problem(message, "ipv4" if family == 4 else DEFAULT_REMEDY)

    @cached_property
    def for_devices(self) -> list[m.DeviceServices]:
        layout = self.layout
        error = self.applied.table_error
        # The DNS actor runs only for an exit node or devices. Otherwise its last problem is stale.
        dns_problem = self.dns_problem if layout.is_exit or layout.answers_devices else None
        problem = device_dns_problem(error) if error else dns_problem
        return [device_services(layout, mesh, problem) for mesh in layout.meshes]

    @cached_property
    def blocked_devices_problem(self) -> Problem | None:
        return blocked_problem(self.layout)

    @cached_property
    def ipv4_routed(self) -> m.Ipv4Routed:
        return m.Ipv4Routed({mesh.id: mesh.address.network for mesh in self.layout.meshes if mesh.address is not None})

    @cached_property
    def ipv4_checks(self) -> list[m.Ipv4Checked]:
        return [m.Ipv4Checked(mesh.id, self.plan.clashes.get(mesh.interface)) for mesh in self.layout.meshes]

    @cached_property
    def denied_to_exit_users(self) -> m.DnsDeniedNetworks:
        """Where users may not query DNS. The `EXIT_DNS_IPS` addresses are no hosts, but aliases of this exit node."""
        layout = self.layout
        dns_aliases = (ip_network(str(each)) for each in EXIT_DNS_IPS)
        local = (*layout.denied_to_exit_users, *layout.exit_exempt)  # The private and the directly reached networks.
        return m.DnsDeniedNetworks((*local, *layout.remote_subnets, *layout.own_meshes, *dns_aliases))

    @cached_property
    def offers(self) -> list[OfferResults]:
        return [check_offers(self.layout, mesh, self._setup_problems(mesh)) for mesh in self.layout.meshes]

    def _setup_problems(self, mesh: MeshOnHost) -> SetupProblems:
        nat = _nat_problem(self.applied.table_error) if self.applied.table_error else None
        found = self.plan.clashes.get(mesh.interface)
        clash = replace(found.problem, message=_CLASH_FOR_MEMBERS) if found else None
        ipv4 = nat or clash or self._forwarding_problem(mesh, 4)
        dns = None if mesh.answers_dns else self.dns_problem
        return SetupProblems(nat=nat, ipv4=ipv4, ipv6=self._forwarding_problem(mesh, 6), dns=dns, address=clash)

    def _forwarding_problem(self, mesh: MeshOnHost, family: int) -> Problem | None:
        """Why forwarding fails. A firewall that smegmesh does not manage is ignored, as its rules may be misread."""
        if family == 4 and self.applied.routing_problems:
            return self.applied.routing_problems[0]
        blocked = self.applied.blocked_openings.items() if self.layout.settings.opens_firewalls else ()
        own = (problem for each, problem in blocked if each.interface == mesh.interface and each.family == family)
        return self._sysctl_off_problem(mesh, family) or next(own, None)


def _nat_problem(error: NftError) -> Problem:
    message = "this host cannot set up NAT for members, because nftables rejected a table"
    return kinds.NAT_NOT_LOADED.problem(f"{message}: {error}", nft_remedy(error))
