"""Finds the names in signed access rules that are bound to a key which is gone, as after a machine was rebuilt."""

from collections.abc import Iterable

from smeg.acl.entities import Entity, as_network
from smeg.acl.signed_rules import SignedRules


def stale_names(signed: SignedRules, entities: Iterable[Entity]) -> list[str]:
    """The names of members and devices that are bound to none of these entities."""
    known = {entity.id for entity in entities}
    host_names = (name for name in signed.names if not name.startswith(("mesh:", "user:")) and as_network(name) is None)
    return sorted(name for name in host_names if known.isdisjoint(signed.names[name]))


def command_to_rebind(mesh: str) -> str:
    """The command that binds the names in the current rules to the machines that have these names now."""
    return f"smeg-cli rules show {mesh} | smeg-cli rules apply {mesh} - --yes"
