"""The words in which `status` tells admins that a change of a setting has lost against another one."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from smeg.documents.certificates import AdminCertificate
from smeg.errors import Problem
from smeg.local.directory import MemberDirectory
from smeg.model import enforced_rules, ipv4, tags
from smeg.model.standing import Rival, Standing
from smeg.problems.members import IPV4_CONFLICT, RULES_CONFLICT, TAGS_CONFLICT

MAX_NAMED = 5
"""Tags that a message names."""


def conflicts(directory: MemberDirectory, standings: Mapping[str, Standing]) -> list[Problem]:
    """At most one problem for the rules, one for the IPv4 network, and one for all tags."""
    mesh, found = directory.mesh_name, []
    rules, network = standings.get(enforced_rules.SETTING), standings.get(ipv4.SETTING)
    if rules is not None and rules.lost:
        found.append(RULES_CONFLICT.problem(_sentence(directory, rules, "the rules"), mesh=mesh))
    if network is not None and network.lost:
        found.append(IPV4_CONFLICT.problem(_sentence(directory, network, "the IPv4 network")))
    overruled = sorted(
        f"{tag} of {member.record.name}"
        for member, standing in tags.of_members(directory.members, standings)
        for tag in tags.overruled(member, standing)
    )
    if overruled:
        named = ", ".join(overruled[:MAX_NAMED]) + (" and more" if len(overruled) > MAX_NAMED else "")
        message = f"in {mesh}, one admin gave a tag while another took it away, so it is gone: {named}"
        found.append(TAGS_CONFLICT.problem(message))
    return found


def signers(directory: MemberDirectory, rivals: Iterable[Rival]) -> list[str]:
    """The names of the admins that made these changes."""
    issuers = (directory.issuers.get(each.change.by) for each in rivals)
    holders = (directory.holder(each) if isinstance(each, AdminCertificate) else None for each in issuers)
    return [each.record.name if each is not None else "an admin" for each in holders]


def _sentence(directory: MemberDirectory, standing: Standing, subject: str) -> str:
    winner, *losers = signers(directory, [standing.rivals[0], *standing.lost])
    lost = " and ".join(losers)
    return (
        f"{winner} and {lost} changed {subject} of {directory.mesh_name} without knowing of each other; "
        f"the version of {lost} is not in force"
    )
