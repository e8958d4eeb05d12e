"""Decides which members get a short name (a single label, such as `web`) on this host, and saves these bindings.

A label may already mean something else, so the host's resolver is asked about each one. `ShortNameOwners` decides.
"""

from collections.abc import Callable, Iterable
from ipaddress import ip_network
from pathlib import Path

from actors.dns.edges.short_names import LabelLookups, find_tailscale
from actors.dns.short_names import Assignment, MemberName, ShortNameOwners, Tailscale
from actors.runtime.address import ActorKind
from smeg import messages as m
from smeg.dns.zone import Zone
from smeg.edges.disk.short_names_file import load_bindings, write_bindings
from smeg.errors import LocalError, Problem


class ShortNameManager:
    def __init__(
        self,
        source: ActorKind,
        post: Callable[[m.HostnameResolved], None],
        zone: Zone,
        path: Path,
        overrules_resolver: bool,
        is_metered: bool,
        serves_dns: Callable[[], bool] = lambda: False,
    ) -> None:
        """`post` gets `HostnameResolved` when a lookup finishes. `path` stores the bindings. `overrules_resolver`:
        whether a short name takes precedence over the resolver's answer, as in `/etc/hosts`. `serves_dns`: whether
        other machines may get the short names from this host."""
        self._source = source.value
        self._zone = zone
        self._path = path
        self._serves_dns = serves_dns
        self._lookups = LabelLookups(lambda: post(m.HostnameResolved()), is_metered=is_metered)
        self._overrules_resolver = overrules_resolver
        self._saved_bindings, self._damage = load_bindings(path)
        self._owners = ShortNameOwners(self._saved_bindings, overrules_resolver)
        self._save_problem: Problem | None = None
        self._assignment = Assignment({}, ())
        self._assigned_stamp: tuple[int, int] | None = None
        self.awaits_resolver = False
        """Whether the last assignment left out a new name because its lookup is still running."""

    def decide(self, now: float) -> Assignment:
        """The assignment for the zone's current members. It is cached, and its bindings are saved when they change."""
        if self._damage is not None:
            self._load_again()
        # The owners are settled when no unused name is waiting to be forgotten.
        is_current = self._owners.is_settled and self._save_problem is None and self._lookups.is_current(now)
        if self._assigned_stamp != self._zone.state_stamp or not is_current or self._has_names_to_release():
            self._assignment = self._recompute(now)
            self._assigned_stamp = self._zone.state_stamp
        return self._assignment

    def report(self, clashes: Iterable[m.ShortNameClash]) -> list[m.ShortNamesDecided]:
        """The message for `status` and for the containers' DNS. Call this once the names resolve."""
        clashes = tuple(clashes)
        # In a clash, the label also means something else on this host. Its `owner` is the meaning that has won.
        lost_fqdns = {clash.fqdn for clash in clashes if clash.owner is not m.ShortNameOwner.MEMBER}
        served = {label: name.mesh for label, name in self._assignment.assigned.items() if name.long not in lost_fqdns}
        # A clash of this node's own name is harmless. Ask the zone for that name, since it may have just changed.
        meshes = self._zone.started.values()
        of_others = tuple(clash for clash in clashes if not any(mesh.is_own_name(clash.label) for mesh in meshes))
        return [m.ShortNamesDecided(self._source, of_others, self._save_problem, served)]

    def problems(self) -> list[Problem]:
        return [self._damage.problem] if self._damage is not None else []

    def close(self) -> None:
        self._lookups.close()

    def _has_names_to_release(self) -> bool:
        """Removing a stopped Tailscale changes neither the zone nor the resolver, so nothing else would notice it."""
        return m.ResolverKind.MAGIC_DNS in self._owners.remembered.values() and find_tailscale() is Tailscale.ABSENT

    def _load_again(self) -> None:
        """If the file has become readable, its bindings win over those that were made meanwhile."""
        self._saved_bindings, self._damage = load_bindings(self._path)
        if self._damage is None:
            self._owners = ShortNameOwners(self._owners.remembered | self._saved_bindings, self._overrules_resolver)
            self._assigned_stamp = None

    def _recompute(self, now: float) -> Assignment:
        zone = self._zone
        apex = ".".join(zone.apex)
        ids = zone.mesh_ids_by_label()
        entries = list(zone.host_entries())
        mesh_networks = zone.zones_by_network()
        names = [MemberName(label, ids[mesh], f"{label}.{mesh}.{apex}") for label, mesh, _ in entries]
        labels = {name.label for name in names}
        # It is no conflict if the resolver returns the same address as the mesh, as for an office's printer.
        host_addresses = {ip_network(addresses[0]) for _, _, addresses in entries if addresses[0].version == 4}
        lookups = self._lookups.refresh(labels, [*mesh_networks, *host_addresses], now)
        tailscale = find_tailscale()
        if tailscale is Tailscale.ABSENT:
            self._owners.release_magic_dns_names(lookups)
        new_labels = labels - self._owners.remembered.keys()
        # Whether this host serves DNS matters only for new labels, so it is not checked otherwise.
        serves_dns = bool(new_labels) and self._serves_dns()
        assignment = self._owners.decide(names, lookups, now, serves_dns, tailscale)
        self.awaits_resolver = bool(labels - lookups.keys() - self._owners.remembered.keys())
        self._save()
        return assignment

    def _save(self) -> None:
        bindings = self._owners.remembered
        try:
            # A damaged file stays, so that every start reports it until the user has dealt with it.
            if bindings != self._saved_bindings and self._damage is None:
                write_bindings(self._path, bindings)
                self._saved_bindings = dict(bindings)
            self._save_problem = None
        except LocalError as error:
            self._save_problem = error.problem
