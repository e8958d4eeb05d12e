"""Decides whether to retry a refused connection, because its target may not have loaded this newcomer into its ACL."""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address, ip_network
from math import inf

from actors.userspace.mailbox import Inbox
from smeg import messages as m
from smeg.acl.effective_rules import effective_rules
from smeg.acl.entities import known_entities
from smeg.acl.services import Service
from smeg.acl.verdicts import Evaluator
from smeg.model.mesh_facts import MeshFacts

GRACE_SECONDS = 30.0


class JoinGrace:
    """Knows when this node joined each mesh. For `GRACE_SECONDS` after that, a refusal may be temporary."""

    def __init__(self) -> None:
        self._by_interface: dict[str, m.MeshStarted] = {}
        self._facts: dict[str, MeshFacts] = {}

    def update(self, message: Inbox) -> None:
        match message:
            case m.MeshStarted():
                self._by_interface[message.interface] = message
            case m.FactsChanged(mesh, facts):
                self._facts[mesh] = facts
            case m.MeshStopped(mesh):
                self._facts.pop(mesh, None)

    def retry_until(
        self, destinations: Iterable[tuple[str, IPv4Address | IPv6Address]], port: int, now: float
    ) -> float:
        """The time until which to retry, or `-inf` for not at all. Each destination has its interface. Only a
        connection that this node's copy of the ACL allows is retried."""
        for interface, address in destinations:
            started = self._by_interface.get(interface)
            if started is None or started.joined_at is None or now >= started.joined_at + GRACE_SECONDS:
                continue
            facts = self._facts.get(started.mesh)
            if facts and _has_rule_for(facts, started.address, str(address), port):
                return started.joined_at + GRACE_SECONDS
        return -inf


def _has_rule_for(facts: MeshFacts, source: str, destination: str, port: int) -> bool:
    rules = effective_rules(facts)
    if rules.is_open:
        return False
    evaluator = Evaluator(rules.access(known_entities(facts)), ())
    senders = evaluator.sides_at(ip_network(source), is_source=True)
    receivers = evaluator.sides_at(ip_network(destination), is_source=False)
    service = Service("tcp", port, port)
    return bool(senders and receivers) and evaluator.verdict(senders[0], receivers[0], (service,)).allowed
