"""Finds the member or the machine to which an admin wants a name to lead."""

from __future__ import annotations

from ipaddress import IPv6Address, ip_address, ip_network

from smeg.commands.names import NameTarget
from smeg.dns_labels import label_or_text
from smeg.documents.keys import NodeKey
from smeg.errors import LocalError
from smeg.local.context import MeshContext
from smeg.local.lookup import find_member
from smeg.model.settings.given_names import Machine
from smeg.rules.entities import Kind, known_entities
from smeg.rules.services import read_service
from smeg.rules.signed_rules import rules_of
from smeg.rules.verdicts import Judge


def find_target(context: MeshContext, arguments: NameTarget) -> NodeKey | Machine:
    """Raises `LocalError`."""
    text, site = arguments["target"].strip(), label_or_text(arguments.get("site") or "")
    try:
        address = ip_address(text)
    except ValueError:
        if site:
            raise LocalError("bad-argument", f"{text[:60]!r} is not an address", "a member needs no site") from None
        return find_member(context.directory, text).key
    if isinstance(address, IPv6Address):
        hint = "give the name of a member, or the IPv4 address of a machine in a shared network"
        raise LocalError("bad-argument", "a name cannot lead to an IPv6 address", hint)
    sites = [each for each in context.facts.sites.having(address) if site in ("", each)]
    if not sites:
        where = f" at the site {site[:63]}" if site else ""
        hint = "`smeg-cli shares` lists the networks and their sites; give a member by its name"
        raise LocalError("bad-argument", f"members reach no shared network with {address}{where}", hint)
    if len(sites) > 1:
        message = f"several sites have the address {address}: {', '.join(sites)}"
        raise LocalError("bad-argument", message, "choose one with --site")
    return Machine(sites[0], address)


def refused_askers(context: MeshContext, server: NodeKey | Machine) -> list[str]:
    """The names of the members that the rules do not let reach port 53 of a server by both UDP and TCP."""
    directory = context.directory
    rules = rules_of(context.facts.settings.rules.setting)
    address = (
        context.facts.sites.address_of(server) if isinstance(server, Machine) else directory.everybody()[server].address
    )
    if rules.text is None or address is None:
        return []
    access = rules.access(known_entities(context.facts))
    judge, ports = Judge(access, ()), (read_service("53/udp"), read_service("53/tcp"))
    return [
        entity.name
        for end in judge.at(ip_network(address), is_source=False)[:1]
        for index, entity in enumerate(access.entities)
        if entity.kind is Kind.MEMBER and not all(judge.verdict(judge.end(index), end, each).allowed for each in ports)
    ]
