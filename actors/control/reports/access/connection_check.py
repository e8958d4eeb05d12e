"""Resolves the two arguments of `why SOURCE DESTINATION`, and evaluates the access rules (ACL) for that connection.

Rules apply to entities: members, devices and networks. A `Side` is the entity at one end of a connection. A placeholder
entity stands in for a tag or a network that nobody has yet. `Kind.OUTSIDE` is an unshared network, like another mesh.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from shlex import quote
from typing import NamedTuple

from actors.control.reports.access.exit_verdicts import with_exit_nodes
from smeg.acl.access import Access
from smeg.acl.bindings import command_to_rebind
from smeg.acl.entities import ID_LENGTH, Entity, Kind, as_network, host_name_resolver
from smeg.acl.parser import ALL, INTERNET, PREFIXES, canonical_name
from smeg.acl.services import (
    EVERYTHING,
    Service,
    Services,
    format_services,
    intersection,
    read_service,
    union,
    usual_protocol,
)
from smeg.acl.signed_rules import SignedRules
from smeg.acl.users import with_owner_tags, with_user_names
from smeg.acl.verdicts import Evaluator, Side, Verdict
from smeg.commands.rules import AccessVerdict, Findings
from smeg.config.yaml_diagnostics import LINE_BREAK
from smeg.documents.addresses import overlay_prefix
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.model.membership.annex_table import Annexes
from smeg.model.membership.name_resolution import ambiguous_name_error, canonical, suggestion
from smeg.model.membership.published_ports import published_ports
from smeg.model.settings.enforced_rules import read_report
from smeg.model.settings.owners import SIGNED_IN, WHO_IS_WHO, name_in, owner_of
from smeg.model.settings.reaches import ReachItem
from smeg.model.settings.service_addresses import ServiceAddress
from smeg.util.dns_labels import label_or_text


class _Question(NamedTuple):
    evaluator: Evaluator
    source_name: str
    destination_name: str
    port: str
    services: Services


class ConnectionCheck:
    """Evaluates the rules of the mesh with the id `mesh`. `meshes` maps the ids of this node's meshes to names."""

    def __init__(
        self,
        signed: SignedRules,
        access: Access,
        mesh: str,
        meshes: Mapping[str, str],
        offline: frozenset[NodeKey] = frozenset(),
        expired: frozenset[str] = frozenset(),
        annexes: Annexes | None = None,
        service_addresses: Iterable[ServiceAddress] = (),
        findings: Callable[[Side, Side], Findings] = lambda _source, _destination: {"via": []},
    ) -> None:
        self._findings = findings
        self._service_addresses = {each.name: each for each in service_addresses}
        self._annexes = annexes or {}
        self._expired = expired  # Ids of entities.
        self._signed = signed
        self._offline = offline
        self._access = access  # The rules, with their names resolved to entities.
        self._mesh_name = meshes[mesh]
        self._other_meshes = {each: name for each, name in meshes.items() if each != mesh}

    def answers(
        self, source: str, destination: str, port: str, resolve: Callable[[str], str] = str
    ) -> Iterator[AccessVerdict]:
        """A verdict for each pair of ends. `resolve` maps a DNS record's name to its target. Raises `LocalError`."""
        try:
            services = read_service(port) if port else EVERYTHING
        except ValueError as error:
            raise LocalError("bad-argument", f"the port {error}", "give one such as 443, 53/udp or ssh") from error

        source_name = self._name_in_rules(source, resolve)
        destination_name = self._name_in_rules(destination, resolve)
        evaluator = Evaluator(self._access, [source_name, destination_name])
        senders = self._find(evaluator, source_name, is_source=True)
        receivers = self._find(evaluator, destination_name, is_source=False)
        question = _Question(evaluator, source_name, destination_name, port, services)
        return (self._answer(question, sender, receiver) for sender in senders for receiver in receivers)

    def _answer(self, question: _Question, sender: Side, receiver: Side) -> AccessVerdict:
        evaluator, source_name, destination_name, port, services = question
        served = self._served_at(receiver.entity)
        asked = usual_protocol(intersection(services, served) or services) if port else served
        verdict = evaluator.verdict(sender, receiver, asked)
        if self._access.uses_via and receiver.entity.kind is Kind.INTERNET and verdict.allowed:
            verdict = with_exit_nodes(verdict, self._access, source_name, sender, asked)
        response = self._response(evaluator, sender, receiver, verdict, served)

        for side in (sender, receiver):
            if side.entity.id in self._expired:
                reason = f"the access of {side.entity.name} has expired"
                return {**response, "allowed": False, "line": None, "rule": "", "services": "nothing", "reason": reason}
        if reason := self._why_unserved(receiver.entity, services, port):
            return {**response, "allowed": False, "line": None, "rule": "", "reason": reason, "unserved": True}

        findings = self._findings(sender, evaluator.destination_for(sender.entity, receiver))
        if not verdict.allowed:
            findings.pop("blocked", None)
            findings.pop("remedy", None)
        response = {**response, **findings}
        if verdict.allowed and "blocked" not in findings:
            self._add_filter_doubt(response, receiver.entity)
        if verdict.lacks_reach:
            response["notes"].append(self._remedy_for_guest(sender.entity, receiver, destination_name, port))
        elif self._signed.text is None and not verdict.allowed and not verdict.reason:
            response["reason"] = f"{self._mesh_name} has guests, and no member but a guest has a route to there"
        published = self._published_services(receiver.entity)
        if published is not None:
            response["unpublished"] = not intersection(published, services)
        if response.get("unpublished"):
            note = f"{receiver.entity.name} uses userspace networking, and {port} is not among its published TCP ports"
            response["notes"].append(note)
        return response

    def _add_filter_doubt(self, response: AccessVerdict, destination: Entity) -> None:
        """A member that cannot load the rules does not filter by them."""
        if destination.kind is Kind.MEMBER and destination.via and self._signed.text is not None:
            report = read_report(self._annexes.get(min(destination.via), {}))
            # It keeps its tunnels under a deny-all table or under earlier rules, and does not report which.
            if report.problem and report.has_tunnels:
                note = f"{destination.name} may block this, because it cannot load these rules: {report.problem}"
                response["notes"].append(note)

    def _remedy_for_guest(self, guest: Entity, receiver: Side, destination: str, port: str) -> str:
        owner = owner_of(guest.tags)
        if owner is None:
            return f"{guest.name} has no owner, and so no reach; only a rule that names it can allow this"
        if receiver.entity.kind is Kind.INTERNET and self._access.uses_via:
            return f"the rules use `via`, so only a rule that names {guest.name} or its owner can allow this"
        if receiver.entity.kind is Kind.INTERNET or receiver.entity.is_service:
            destination = receiver.entity.name
        item = quote(str(ReachItem(destination, port=port)))
        return f"`smeg-cli grant --owner {name_in(owner.id)} --reach {item}` on an admin would allow it"

    def _service_at(self, destination: Entity) -> ServiceAddress | None:
        return self._service_addresses.get(destination.site) if destination.is_service else None

    def _served_at(self, destination: Entity) -> Services:
        """The ports that rules can allow at a destination. A service address has only its own, and answers pings."""
        service = self._service_at(destination)
        if service is None:
            return EVERYTHING
        ports = (Service(each.protocol, each.first, each.last) for each in service.ports)
        return union((*ports, *read_service("icmp")))

    def _why_unserved(self, destination: Entity, asked: Services, port: str) -> str:
        """Empty unless the destination is a service address, which has none of these TCP or UDP ports."""
        service = self._service_at(destination)
        if service is None or intersection(self._served_at(destination), asked):
            return ""
        return f"{port} is not one of the ports of the service {service.name} ({', '.join(service.port_texts)})"

    def _published_services(self, host: Entity) -> Services | None:
        """None unless the host uses userspace networking."""
        if host.kind is not Kind.MEMBER or not host.via:
            return None
        ports = published_ports(self._annexes, min(host.via))  # A member's `via` holds just its own key.
        if ports is None:
            return None
        tcp = [Service("tcp", port, port) for port in ports]
        return union((*read_service("icmp"), *tcp))

    def _response(
        self, evaluator: Evaluator, sender: Side, receiver: Side, verdict: Verdict, served: Services
    ) -> AccessVerdict:
        unassigned = dict.fromkeys(each.entity.id for each in (sender, receiver) if evaluator.is_placeholder(each))
        rule = verdict.rule
        lines: list[str] = []
        if rule is not None and not rule.is_default:
            all_lines = LINE_BREAK.split(self._signed.as_written or "")
            lines = all_lines[rule.line - 1 : rule.last]
        stale: list[str] = []
        if not verdict.allowed:
            for side in (sender, receiver):
                stale += self._stale_binding_note(side.entity), self._namesake_note(side.entity)
        return {
            "from": self._display_name(sender),
            "to": self._display_name(receiver),
            "allowed": verdict.allowed,
            "line": rule.line if rule is not None and not rule.is_default else None,
            "rule": " ".join(map(str.strip, lines)),
            "services": format_services(intersection(verdict.reached, served)),
            "reason": verdict.reason,
            "via": [],
            "notes": [*map(self._unassigned_note, unassigned), *filter(None, [verdict.note, *dict.fromkeys(stale)])],
        }

    def _unassigned_note(self, name: str) -> str:
        user = with_user_names(name, self._signed.names)
        if user != name:
            return f"{user} has no machine now, but the rules still name that person"
        return f"nobody has {name} now"

    def _stale_binding_note(self, host: Entity) -> str:
        """Signing binds the names in the rules to keys. Explain if this machine's name is bound to an older one."""
        ids = self._signed.names.get(host.name, ())
        if host.kind not in (Kind.MEMBER, Kind.DEVICE) or not ids or host.id in ids:
            return ""
        old = next((each for each in self._access.entities if each.id in ids), None)
        commands = [command_to_rebind(self._mesh_name, [host.name])]
        if old is not None:
            if old.kind is not Kind.MEMBER or old.name != host.name or not self._is_offline(old):
                return ""
            commands.insert(0, f"smeg-cli forget {self._mesh_name} {host.name}")
        run = " and then ".join(f"`{each}`" for each in commands)
        return f"the rules refer to an earlier {host.name}; if this one replaces it, run {run} on an admin"

    def _namesake_note(self, host: Entity) -> str:
        """Explain if the name of this machine's owner is bound to another person."""
        owner = owner_of(host.tags)
        if owner is None:
            return ""
        name = f"user:{owner.name}"
        ids = self._signed.names.get(name, ())
        if not ids or not host.tags.isdisjoint(ids):
            return ""
        command = command_to_rebind(self._mesh_name, [name])
        note = f"{name} in the rules does not mean this {owner.name}; to change that, run `{command}` on an admin"
        # An account from sign-on has chosen its own name.
        return f"{note}; {WHO_IS_WHO}" if owner.id.startswith(SIGNED_IN) else note

    def _is_offline(self, host: Entity) -> bool:
        """Whether this is an offline member. The set `via` of a member holds just its own key."""
        return host.kind is Kind.MEMBER and host.via <= self._offline

    def _name_in_rules(self, text: str, resolve: Callable[[str], str]) -> str:
        """The name in the form that the rules use. The text may be a DNS record, or an FQDN such as web.home.smeg."""
        if _canonical(text) not in (ALL, INTERNET, *self._access.groups):
            text = resolve(text)
        labels = text.strip().rstrip(".").split(".")
        inner_labels = [label_or_text(each) for each in labels[1:-1]]
        if as_network(text.strip()) is None and self._mesh_name in inner_labels:
            text = ".".join(labels[: 1 + inner_labels.index(self._mesh_name)])
        name = with_owner_tags(_canonical(text), self._signed.names)
        guests = (f"tag:{each}" for each in self._access.reaches if name == f"user:{name_in(each)}")
        return next(guests, name)

    def _find(self, evaluator: Evaluator, name: str, is_source: bool) -> list[Side]:
        """All ends in a group or with a tag, or the single one that another name means. Raises `LocalError`."""
        found = self._candidates(evaluator, name, is_source)
        if found and (name in self._access.groups or name.startswith("tag:")):
            return sorted(found, key=self._display_name)
        may_be_duplicate_name = len(found) > 1 and name != ALL
        hosts = find_hosts(self._access.entities, name) if may_be_duplicate_name else []
        if hosts:
            # As in DNS, a duplicate name means the member that is online.
            found = [each for each in found if not self._is_offline(each.entity)]
            if len(found) != 1:
                choices = [each.alias if each.kind is Kind.DEVICE else f"{each.name} {each.id}" for each in hosts]
                raise ambiguous_name_error(name, choices)

        if len(found) > 1:
            message = f"{name!r} could be any of {len(found)} members or networks"
            raise LocalError("ambiguous-node", message, "`smeg-cli members` and `smeg-cli shares` list them")
        if not found:
            raise LocalError("unknown-node", *self._message_and_hint_for_unknown(name, is_source))
        return found

    def _message_and_hint_for_unknown(self, name: str, is_source: bool) -> tuple[str, str]:
        if name.startswith("user:"):
            return f"no machine in {self._mesh_name} belongs to {name}", "`smeg-cli owners` lists the people"
        if name in self._access.groups:
            return f"the group {name} has no machine or subnet now", "`smeg-cli rules show` lists what it names"
        if name.startswith("mesh:") and is_source:
            return f"this node is not in {name}", "give an address in that mesh"
        if name.startswith("mesh:") or as_network(name) is not None:
            hint = "for another mesh, ask on one of its members: its own rules decide"
            if is_source:
                hint = f"a LAN or hotspot reaches the mesh only after `smeg-cli share SUBNET --both-ways`; {hint}"
            return f"{name} is neither in {self._mesh_name} nor shared there", hint
        did_you_mean = suggestion(name, host_name_resolver(self._access.entities).names())
        hint = f"{did_you_mean}`smeg-cli members` lists them; a source in another mesh is written mesh:NAME"
        return f"no member of {self._mesh_name} is called {name!r}", hint

    def _candidates(self, evaluator: Evaluator, name: str, is_source: bool) -> list[Side]:
        """Everything that an address, a network, a keyword, a group, a host name or `mesh:NAME` may stand for."""
        network = as_network(name)
        if network is not None:
            found = [each for each in evaluator.sides_at(network, is_source) if not evaluator.is_placeholder(each)]
            if not found:
                return []
            first = found[0]
            is_outside_mesh = first.index is None  # It has no position in `_access.entities`.
            is_within_one_entity = first.address == network
            if is_outside_mesh or is_within_one_entity:
                return [first]
            return _without_subranges(found)

        if name == INTERNET:
            return evaluator.sides(name, is_source)
        if name in self._access.groups:
            leaves = self._access.leaves([name])
            return list(dict.fromkeys(side for leaf in leaves for side in self._in_group(evaluator, leaf, is_source)))
        if name == ALL:
            return _without_subranges(evaluator.sides(name, is_source))
        if hosts := find_hosts(self._access.entities, name):
            return [evaluator.side(self._access.entities.index(each)) for each in hosts]

        meshes = [mesh for mesh, label in self._other_meshes.items() if name in (f"mesh:{mesh}", f"mesh:{label}")]
        if meshes and is_source:
            return [evaluator.sides_at(overlay_prefix(each), is_source)[0] for each in meshes]
        # That leaves `tag:`, `mesh:` and `site:` (a subnet's location). A plain name could match a former member.
        return _without_subranges(evaluator.sides(name, is_source)) if name.startswith(PREFIXES) else []

    def _in_group(self, evaluator: Evaluator, leaf: str, is_source: bool) -> list[Side]:
        """An address in a group is a piece of a shared subnet, and still an end. It may also be shared by nobody."""
        at_address = self._candidates(evaluator, leaf, is_source) if as_network(leaf) is not None else []
        return at_address or _without_subranges(evaluator.sides(leaf, is_source))

    def _display_name(self, side: Side) -> str:
        entity = side.entity
        if entity.kind is Kind.NETWORK and side.address is not None and not entity.is_service:
            return str(side.address)
        for mesh, name in self._other_meshes.items():
            if entity.kind is Kind.OUTSIDE and entity.networks == (overlay_prefix(mesh),):
                return f"mesh:{name}"
        user = with_user_names(entity.id, self._signed.names)
        return entity.name if user == entity.id else f"a future machine of {user}"


def find_hosts(entities: Iterable[Entity], text: str) -> list[Entity]:
    """The members and devices that a name or id may refer to."""
    name = canonical(_canonical(text))
    # Indexing thousands of hosts for one lookup would cost more than the rest of a question.
    id_prefix = name[:ID_LENGTH]
    similar = (each for each in entities if name in (each.name, each.alias) or each.id.startswith(id_prefix))
    return [each for each in host_name_resolver(similar).meanings(_canonical(text)) if each is not None]


def _canonical(text: str) -> str:
    """Normalise a name. An invalid name is returned unchanged, so that the error can quote it."""
    try:
        return canonical_name(text)
    except ValueError:
        return text


def _without_subranges(sides: Iterable[Side]) -> list[Side]:
    """Leave out the pieces into which the rules have split a network."""
    return [each for each in sides if not each.entity.is_part]
