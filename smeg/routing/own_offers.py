"""Decides which of the networks behind this node, and whether its exit, it advertises in one mesh.

A node advertises only what works. An offer is withheld while the host has no way there, while the host could not be set
up for it, and, for an exit that needs another one, while there is none. Then another member takes over. IPv4 networks
are mapped prefixes here, and `DEFAULT` stands for the exit.

A new offer waits until the host has been set up for it. An offer from before the start of the daemon does not: the host
still has what the earlier daemon left, and members are using it. An offer that was set up stays until it fails, even if
a later report leaves it out: a withdrawal would reset the connections of its users.
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv6Network

from smeg import messages as m
from smeg.documents.annexes import Annex
from smeg.model.addressing import ipv4
from smeg.model.routes import shares
from smeg.model.routes.load_balancing import DEFAULT
from smeg.model.routes.route_policy import RoutePolicy
from smeg.model.routes.withheld_offers import Withheld
from smeg.routing.advertisement_labels import advertised

NO_ROUTE = "it has no route there"
NO_UPLINK = "its uplink does not answer"
NO_EXIT = "the exit that it uses itself is gone"
LOOP = "the exit that it is set to use leads back to it"


class UplinkHealth:
    """The results of the prober, and the signs of a faulty exit. Both hold for all meshes."""

    def __init__(self) -> None:
        self.uplink: bool | None = None
        """None until the first probe has ended."""
        self.lost: frozenset[IPv6Network] = frozenset()
        """Networks behind this node to which its host has no route."""
        self.impairments: dict[str, str] = {}
        """The `reason` of each `ExitDegraded`, by its source."""

    def behind(self, policy: RoutePolicy) -> frozenset[IPv6Network]:
        """The IPv6 prefixes behind this node that it can reach now."""
        return policy.behind - self.lost if self.uplink or not policy.probed else frozenset()

    def failures(self, policy: RoutePolicy) -> Withheld:
        without_uplink = policy.behind if policy.probed and self.uplink is False else ()
        return dict.fromkeys(without_uplink, NO_UPLINK) | dict.fromkeys(self.lost, NO_ROUTE)


class OwnOffers:
    def __init__(self, mesh: str) -> None:
        self._report = m.AdvertisementsChecked(mesh, frozenset())
        self._set_up: frozenset[IPv6Network] = frozenset()
        """The offers that were set up, perhaps before the start, and have not failed since."""
        self.failures: Withheld = {}
        """The offers that do not work."""
        self.impaired: Withheld = {}
        """The exit, if it is still advertised, but only as a last resort."""
        self.held_back: frozenset[IPv6Network] = frozenset()
        """The offers not to advertise: the `failures`, and those that have not been checked yet."""

    def inherit(self, own: Mapping[str, Annex]) -> None:
        """Take over the offers in this node's annexes from before its start."""
        shared = shares.read_body(own[shares.LABEL].body) if shares.LABEL in own else ()
        published = frozenset((*advertised(own), *(ipv4.mapped(share.network) for share in shared)))
        self._set_up |= published - self._report.failed

    def set_report(self, report: m.AdvertisementsChecked) -> None:
        self._report = report
        self._set_up = (self._set_up | report.checked) - report.failed

    def update(self, policy: RoutePolicy, reached: UplinkHealth, exit_failure: str) -> frozenset[IPv6Network]:
        """`exit_failure` is the reason why the exit cannot pass traffic on, or empty. Returns the offers that are held
        back now and were not, or the other way round."""
        wanted, report = policy.offers, self._report
        failures = {DEFAULT: exit_failure} if exit_failure else {}
        failures |= reached.failures(policy)
        # Other hosts show the reason, and "this host" in the quotation must not seem to mean them.
        failures |= dict.fromkeys(report.failed, f'it reports "{report.reason}"')
        self.failures = {prefix: reason for prefix, reason in failures.items() if prefix in wanted}
        impairment = max(reached.impairments.values(), default="")
        self.impaired = {DEFAULT: impairment} if impairment and DEFAULT in wanted else {}
        self._set_up &= wanted
        unchecked = wanted - report.checked - self._set_up if policy.awaits_host else frozenset()
        before, self.held_back = self.held_back, unchecked.union(self.failures)
        return before ^ self.held_back
