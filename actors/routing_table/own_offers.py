"""Decides which of its offers this node advertises in one mesh.

An offer is withheld, so that another member takes over, if the host has no route to it, if the host's setup for it or
the uplink's health check has failed, or if a chained exit node has lost its upstream exit node (`NO_EXIT`, `LOOP`).
A node without tunnels in a mesh withholds all offers there.
IPv4 subnets are IPv4-mapped here. `DEFAULT_ROUTE` is the exit node service, which is *impaired* if it works in part.
So is a subnet whose LAN does not answer. An impaired offer stays advertised, as a last resort.

With `policy.awaits_host`, a new offer waits until the Host actor reports that it is set up. One from before a restart
does not, because the kernel still has the previous daemon's setup. After a boot, it is *outdated*, and waits, too. An
offer that was set up stays until it fails, even if a later report omits it: a withdrawal would reset connections.
"""

from collections.abc import Iterable, Mapping
from ipaddress import IPv6Network

from smeg import messages as m
from smeg.documents.annexes import Annex
from smeg.model.addressing import ipv4
from smeg.model.routes import shares, withheld_offers
from smeg.model.routes.advertisement_labels import advertised
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.route_policy import RoutePolicy

NO_ROUTE = "it has no route there"
NO_TUNNELS = "it has no tunnels to non-admins, because it cannot enforce access rules"
NO_UPLINK = "its uplink does not answer"
NO_EXIT = "the exit that it uses itself is gone"
LOOP = "the exit that it is set to use leads back to it"


class UplinkHealth:
    """The results of the health checks of this node's uplink and subnets. They apply to all meshes."""

    def __init__(self) -> None:
        self.uplink_answers: bool | None = None
        """None until the first probe has ended."""
        self.lost: frozenset[IPv6Network] = frozenset()
        """This node's subnets to which its host has no route."""
        self.impairments: dict[str, str] = {}
        """Why this exit node works only in part, by the check that has reported it."""
        self.lans = m.LansChecked(addresses={}, impaired={})

    def reachable_prefixes(self, policy: RoutePolicy) -> frozenset[IPv6Network]:
        """The IPv6 prefixes that this node originates (`policy.behind`) and is known to reach now."""
        if policy.probed and self.uplink_answers is not True:  # `probed` says that the uplink has a health check.
            return frozenset()
        return policy.behind - self.lost

    def failures(self, policy: RoutePolicy) -> dict[IPv6Network, str]:
        """The prefixes that are known to be unreachable. Before the first probe has ended, the uplink is not blamed."""
        has_uplink_failed = policy.probed and self.uplink_answers is False
        without_uplink = policy.behind if has_uplink_failed else ()
        return dict.fromkeys(without_uplink, NO_UPLINK) | dict.fromkeys(self.lost, NO_ROUTE)


class OwnOffers:
    """The state of this node's *offers* in one mesh: the subnets and exit node service that it is set to advertise."""

    def __init__(self, mesh: str) -> None:
        self._report = m.AdvertisementsChecked(mesh, frozenset())
        self._ready_offers: frozenset[IPv6Network] = frozenset()
        """The offers that were set up, perhaps before the start, and have not failed since."""
        self.failures: Mapping[IPv6Network, str] = {}  # The reason for each offer that has failed.
        self.impaired: Mapping[IPv6Network, str] = {}
        """The fault of each offer that is only a last resort."""
        self.withheld: frozenset[IPv6Network] = frozenset()
        """The offers not to advertise: the `failures`, and those that have not been checked yet."""
        self._offered_before: frozenset[IPv6Network] = frozenset()
        self.awaiting_checks: frozenset[IPv6Network] = frozenset()
        """The subnets from before the restart that are neither advertised nor known to have failed."""
        self._inherited: frozenset[IPv6Network] = frozenset()
        self.outdated: frozenset[IPv6Network] = frozenset()
        """The offers that were advertised before an outage, and have not passed their checks since."""

    def inherit(self, own: Mapping[str, Annex]) -> None:
        """Adopt the offers in the annexes that this node published before its restart."""
        ipv4_subnets = shares.read_annex(own[shares.LABEL].body) if shares.LABEL in own else ()
        mapped_subnets = [ipv4.mapped(share.network) for share in ipv4_subnets]
        self._inherited = frozenset(advertised(own)).union(mapped_subnets)
        self._ready_offers |= self._inherited - self._report.failed

        body = own[withheld_offers.LABEL].body if withheld_offers.LABEL in own else b""
        not_advertised = (*withheld_offers.read_body(body), *withheld_offers.read_unserved(body))
        self._offered_before = self._inherited.union(not_advertised) - {DEFAULT_ROUTE}

    def require_checks(self) -> None:
        """Make the inherited offers wait for their checks, like new ones."""
        self._ready_offers &= self._report.checked
        self.outdated = self._inherited

    def set_report(self, report: m.AdvertisementsChecked) -> None:
        self._report = report
        self._ready_offers = (self._ready_offers | report.checked) - report.failed

    def update(
        self,
        policy: RoutePolicy,
        health: UplinkHealth,
        exit_failure: str,
        services: Iterable[IPv6Network] = (),
        has_tunnels: bool = True,
    ) -> frozenset[IPv6Network]:
        """Update `withheld`, and return the offers that enter or leave it. `exit_failure` is a reason, or empty.
        `services` are the healthy service addresses, which this node offers only in this mesh."""
        wanted = policy.offers.union(services)

        exit_failures = {DEFAULT_ROUTE: exit_failure} if exit_failure else {}
        # Quoted, because other hosts display the reason, where "this host" would seem to mean them.
        host_failures = dict.fromkeys(self._report.failed, f'it reports "{self._report.reason}"')
        failures = {**exit_failures, **health.failures(policy), **host_failures}
        if not has_tunnels:
            failures = dict.fromkeys(wanted, NO_TUNNELS)
        self.failures = {prefix: reason for prefix, reason in failures.items() if prefix in wanted}

        any_impairment = max(health.impairments.values(), default="")  # An arbitrary, but stable choice.
        impairments = {DEFAULT_ROUTE: any_impairment, **health.lans.impaired}
        self.impaired = {prefix: reason for prefix, reason in impairments.items() if reason and prefix in wanted}

        self._ready_offers &= wanted
        unchecked = (wanted - self._report.checked - self._ready_offers) if policy.awaits_host else frozenset()
        unprobed = policy.behind - health.reachable_prefixes(policy)
        self.awaiting_checks = (self._offered_before & (unchecked | unprobed)).difference(self.failures)

        before = self.withheld
        self.withheld = unchecked.union(self.failures)
        self.outdated -= wanted - self.withheld - unprobed
        return before ^ self.withheld
