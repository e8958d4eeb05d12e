"""Warns about the subnets, access rules, reaches, tags, DNS records and services of members which an admin removes.

These references are bound to keys, not names, so they do not carry over to a rebuilt machine with the same name.
Previews show the warnings too, so each message has to be true before and after the removal.
"""

import shlex
from collections.abc import Iterator, Sequence

from actors.mesh.admin.name_handovers import name_handovers
from actors.mesh.directory import MemberDirectory
from actors.mesh.stale_bindings import stale_reach, stale_rules, waiting_rules
from smeg.acl.bindings import Use, bindings, command_to_rebind, holder_id
from smeg.commands.values import ProblemRow, problem_row
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import Member
from smeg.errors import Problem
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.host_setup.kernel_routing import Network
from smeg.model.membership.annex_table import authors
from smeg.model.mesh_facts import MeshFacts
from smeg.model.routes.advertised_routes import may_advertise
from smeg.model.routes.advertisement_labels import is_for_routes, originated_networks
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.model.routes.withheld_offers import withheld_offers
from smeg.model.settings.dns_records import DnsRecord, full_name
from smeg.model.settings.owners import without_owner
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.util.domains import DEFAULT_ZONE
from smeg.util.prefixes import not_within

MAX_WARNINGS = 20
"""The limit for one `forget` or `evict`."""


def stale_reference_warnings(directory: MemberDirectory, removed: Sequence[Member]) -> list[ProblemRow]:
    if not removed:
        return []
    references = _StaleReferences(directory, removed)
    found = [*references.subnets(), *references.rules(), *references.reaches(), *references.tags()]
    found += [*references.dns_records(), *references.services()]
    found += waiting_rules(directory, {node_id(member.key) for member in removed})
    found += name_handovers(directory, dict.fromkeys(member.key for member in removed))
    return list(map(problem_row, found[:MAX_WARNINGS]))


def _subnet_offers(facts: MeshFacts) -> Iterator[tuple[NodeKey, Network]]:
    """Each subnet router with each of its subnets, even one that it withholds now."""
    for router, shares in facts.shares.items():
        yield from ((router, share.network) for share in shares)
    for router in filter(facts.members.__contains__, authors(facts.annexes, is_for_routes)):
        grant = facts.members[router].certified.grant
        ipv6 = originated_networks(router, facts.annexes[router])
        yield from ((router, prefix) for prefix in ipv6 if may_advertise(grant, prefix))
    for router, withheld in withheld_offers(facts.members, facts.annexes).items():
        yield from ((router, unmapped(prefix)) for prefix in withheld if prefix != DEFAULT_ROUTE)


class _StaleReferences:
    """Finds what still refers to the `removed` members. Its hints name a successor with the same name, if any."""

    def __init__(self, directory: MemberDirectory, removed: Sequence[Member]) -> None:
        self._directory = directory
        self._mesh = directory.mesh_name
        self._settings = directory.facts.settings
        self._removed = {member.key: member for member in removed}
        self._staying = {each.record.name: each for key, each in directory.members.items() if key not in self._removed}

        devices = (device for peer, device in directory.facts.devices.values() if peer in self._removed)
        self._leaving = {holder_id(member.key): member.record.name for member in removed}
        self._leaving |= {wireguard_text(device.wireguard): device.name for device in devices}
        self._bound = [each for each in bindings(self._settings) if each.holder in self._leaving]

    def _subjects(self, use: Use) -> list[str]:
        return list(dict.fromkeys(each.subject for each in self._bound if each.use is use))

    def _unambiguous(self, name: str) -> str:
        return f"the old {name}" if name in self._staying else name

    def subnets(self) -> Iterator[Problem]:
        """Warn of the subnets that lose their last router, because their packets then leave unencrypted."""
        facts = self._directory.facts
        # A service's address stays routed without a provider.
        offers = [offer for offer in _subnet_offers(facts) if offer[1] not in facts.service_permissions.holders]
        ending = {subnet for router, subnet in offers if router in self._removed}
        staying = {subnet for router, subnet in offers if router not in self._removed}
        if lost := sorted(map(str, not_within(ending, staying))):
            message = f"members stop routing {', '.join(lost)} into the mesh, and use their default routes instead"
            hint = "to keep these packets in the mesh, run `smeg-cli share` on another subnet router"
            yield Problem("subnets-lost", message, hint)

    def rules(self) -> Iterator[Problem]:
        stale = self._subjects(Use.RULES)
        if not stale:
            return
        command = f"`{command_to_rebind(self._mesh, stale)}`"
        missing = ", ".join(name for name in stale if name not in self._staying)
        if missing:
            edit = f"`smeg-cli rules edit {self._mesh}`"
            hint = f"remove {missing} from the rules with {edit}; or, once a replacement has joined, run {command} here"
        else:
            hint = f"to bind the rules to the new {', '.join(stale)}, run {command} here"
        yield stale_rules(", ".join(map(self._unambiguous, stale)), hint)

    def reaches(self) -> Iterator[Problem]:
        bound = (each for each in self._bound if each.use is Use.REACH)
        return (stale_reach(self._directory, each, self._unambiguous(self._leaving[each.holder])) for each in bound)

    def tags(self) -> Iterator[Problem]:
        for old in self._removed.values():
            name = old.record.name
            new = self._staying.get(name)
            if new is None:
                continue
            facts = self._directory.facts
            lost = sorted(without_owner(facts.tags_of(old)) - facts.tags_of(new))
            if lost:
                command = f"smeg-cli grant {self._mesh} {name} --tag {' --tag '.join(lost)}"
                message = f"the new {name} lacks tags that the old one had: {', '.join(lost)}"
                yield Problem("stale-tags", message, f"to give it these tags, run `{command}` here")

    def dns_records(self) -> Iterator[Problem]:
        for record in map(self._settings.dns_records.by_key.__getitem__, self._subjects(Use.RECORD)):
            hosts = (each.host for each in record.servers if isinstance(each.host, bytes))
            old = [self._removed[key].record.name for key in hosts if key in self._removed]
            name = full_name(record.key, f"{self._mesh}.{DEFAULT_ZONE}") if "." in record.key else record.key
            kind = "split DNS domain" if record.is_forwarded else "DNS record"
            command = f"`{self._command_to_replace(record, name)}`"
            if all(each in self._staying for each in old):
                hint = f"to point it to the new {old[0]}, run {command} here"
            else:
                remove = shlex.join(("smeg-cli", "name", "remove", self._mesh, name))
                hint = f"remove it with `{remove}`; or, once a replacement has joined, run {command} here"
            message = f"the {kind} {name} points to {self._unambiguous(old[0])}, and does not pass to a replacement"
            yield Problem("stale-name", message, hint)

    def services(self) -> Iterator[Problem]:
        for service in map(self._settings.service_addresses.__getitem__, self._subjects(Use.SERVICE)):
            old = [self._name_of(key) for key in service.providers if key in self._removed]

            # `name add` refuses a provider that was removed earlier.
            known = [key for key in service.providers if key in self._removed or key in self._directory.with_hidden]
            has_others = len(known) > len(old)
            command = f"`{self._command_to_redefine(service, known)}`"
            if all(each in self._staying for each in old):
                hint = f"to let the new {old[0]} serve it, run {command} here"
            elif has_others:
                hint = f"once a replacement has joined, run {command} here; or run it now without {', '.join(old)}"
            else:
                remove = shlex.join(("smeg-cli", "name", "remove", self._mesh, service.name))
                hint = f"remove it with `{remove}`; or, once a replacement has joined, run {command} here"
            role = "its only provider" if len(known) == 1 else "a provider"
            provider = self._unambiguous(old[0])
            message = f"the service {service.name} has {provider} as {role}, and does not pass to a replacement"
            yield Problem("stale-name", message, hint)

    def _command_to_redefine(self, service: ServiceAddress, providers: Sequence[NodeKey]) -> str:
        words = ["smeg-cli", "name", "add", self._mesh, service.name]
        for key in providers:
            words += ["--served-by", self._name_of(key)]
        for port in service.port_texts:
            words += ["--port", port]
        if check := str(service.check):
            words += ["--check", check]
        return shlex.join((*words, "--replace"))

    def _command_to_replace(self, record: DnsRecord, name: str) -> str:
        first, *others = (each.text(self._name_of) for each in record.servers)
        words = ["smeg-cli", "name", "forward" if record.is_forwarded else "add", self._mesh, name, first]
        if others:
            words += ["--second", *others]
        if record.forwarding.site:
            words += ["--site", record.forwarding.site]
        return shlex.join((*words, "--replace"))

    def _name_of(self, key: NodeKey) -> str:
        member = self._removed.get(key) or self._directory.with_hidden.get(key)
        return member.record.name if member is not None else "SERVER"
