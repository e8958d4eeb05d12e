"""Names in rules are bound to keys when an admin signs them. So a rebuilt machine needs the rules signed again."""

from __future__ import annotations

from collections.abc import Iterable

from smeg.rules.entities import Entity, as_network
from smeg.rules.signed_rules import SignedRules


def stale_names(signed: SignedRules, entities: Iterable[Entity]) -> list[str]:
    """The names of members and devices that were signed for none of these entities."""
    known = {entity.id for entity in entities}
    of_hosts = (name for name in signed.names if not name.startswith("mesh:") and as_network(name) is None)
    return sorted(name for name in of_hosts if known.isdisjoint(signed.names[name]))


def command_to_rebind(mesh: str) -> str:
    """The command that binds the names in the present rules to the machines that have these names now."""
    return f"smeg-cli rules show {mesh} | smeg-cli rules apply {mesh} - --yes"
