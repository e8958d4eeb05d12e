"""Caches the newest reports of the two actors that serve names on this host: `hosts` (/etc/hosts) and `dns`."""

from collections.abc import Mapping

from actors.control.mailbox import Update
from actors.control.reports.names.dns_records import NameServices, NamesReport
from actors.control.reports.shared.mesh_view import MeshView
from smeg import messages as m
from smeg.dns.external_domains import ExternalDomains


class DnsView:
    def __init__(self) -> None:
        self.server: m.DnsServed | None = None
        self.external_domains = ExternalDomains()
        """The domains outside the meshes' zones that this host has accepted (`smeg-cli name accept`)."""
        self._actors: set[str] = set()
        self._avoids_resolved = False
        """Whether the DNS actor leaves systemd-resolved unconfigured, so that its names do not resolve here."""
        self._short_names_by_actor: dict[str, m.ShortNamesDecided] = {}
        self._domains_by_actor: dict[str, Mapping[str, str]] = {}
        self._records_by_actor: dict[str, m.DnsRecordsApplied] = {}

    def update(self, message: Update) -> None:
        match message:
            case m.DomainsAccepted() | m.FactsChanged() | m.MeshStopped():
                self.external_domains.update(message)
            case m.SupervisorReport():
                before, self._actors = self._actors, {actor.name for actor in message.actors}
                for ended in before - self._actors:
                    self._forget(ended)
            case m.DnsServed():
                self.server = message
            case m.ResolvedAvoided():
                self._avoids_resolved = message.is_avoided
            case m.DomainsApplied():
                self._domains_by_actor[message.source] = message.domains
            case m.DnsRecordsApplied():
                self._records_by_actor[message.source] = message
            case m.ShortNamesDecided():
                self._short_names_by_actor[message.source] = message

    def _forget(self, actor: str) -> None:
        if actor == "dns":
            self.server = None
            self._avoids_resolved = False
        self._short_names_by_actor.pop(actor, None)
        self._domains_by_actor.pop(actor, None)
        self._records_by_actor.pop(actor, None)

    @property
    def services(self) -> NameServices:
        """The latest report of each running actor through which names resolve here. None until it has sent one."""
        actors = self._actors - {"dns"} if self._avoids_resolved else self._actors
        return {each: self._records_by_actor.get(each) for each in ("hosts", "dns") if each in actors}

    @property
    def short_names(self) -> m.ShortNamesDecided | None:
        """Which single-label names resolve to members. The resolver reads the hosts file before it queries DNS."""
        return self._short_names_by_actor.get("hosts") or self._short_names_by_actor.get("dns")

    def report(self, view: MeshView, zone: str) -> NamesReport:
        services = self.services
        domains = self.external_domains
        is_applied = all(self._domains_by_actor.get(each) == domains.accepted for each in services)
        lacks_upstream = "dns" in services and self.server is not None and self.server.lacks_upstream
        return NamesReport(
            view,
            domains,
            zone,
            services,
            is_applied=is_applied,
            lacks_upstream=lacks_upstream,
            has_proxy="userspace" in self._actors,
        )
