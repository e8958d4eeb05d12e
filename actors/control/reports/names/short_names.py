"""Builds the notes of `status` and `up` about members whose single-label ("short") names do not resolve on this host.

A member gets its short name, such as `web`, only if that does not clash with a name that the host already resolves.
The `owner` of a clash is what the name resolves to. It is `MEMBER` if the member had the name first, and keeps it.
"""

from collections.abc import Collection, Iterable, Iterator

from actors.control.reports.names.dns_records import NameServices
from smeg.errors import Problem
from smeg.messages import CheckResult, ShortNameClash, ShortNameOwner, ShortNamesDecided
from smeg.problems.names import (
    SHORT_NAME_HIDES,
    SHORT_NAME_TAKEN,
    SHORT_NAMES_UNSAVED,
    SHORT_NAMES_UNSERVED,
)
from smeg.util.notation import first_few

_REASONS = {
    ShortNameOwner.RESOLVER: "this host's resolver has another address for {it}",
    ShortNameOwner.HOSTS_FILE: "the hosts file or this host itself has {it} already",
    ShortNameOwner.OTHER_MESH: "another mesh had {it} first",
    ShortNameOwner.LOCAL_NETWORK: "this host ran a DNS server when it first saw {it}, and such a server may serve "
    "/etc/hosts to machines outside the mesh",
    ShortNameOwner.UNDECIDED: "this host's resolver has not said yet whether it knows {it}",
}


def clashes_of_others(decisions: ShortNamesDecided | None, own_name: str) -> list[ShortNameClash]:
    """The clashes, except for this node's own name, which resolves to this host anyway."""
    if decisions is None:
        return []
    return [clash for clash in decisions.clashes if clash.label != own_name]


def fqdn_only_names(clashes: Iterable[ShortNameClash]) -> list[str]:
    return sorted(clash.fqdn for clash in clashes if clash.owner is not ShortNameOwner.MEMBER)


def short_name_notes(decisions: ShortNamesDecided | None, own_name: str) -> list[Problem]:
    clashes = clashes_of_others(decisions, own_name)
    notes = []
    for owner in ShortNameOwner:
        found = [clash for clash in clashes if clash.owner is owner]
        if found:
            notes.append(_clash_note(owner, found))
    if decisions is not None and decisions.unsaved is not None:
        effect = "short names may resolve differently after a restart"
        notes.append(SHORT_NAMES_UNSAVED.caused_by(decisions.unsaved, effect))
    return notes


def unserved_short_names(decisions: ShortNamesDecided | None, services: NameServices) -> Iterator[Problem]:
    """A note if FQDNs resolve through the daemon, but nothing serves short names."""
    dns = services.get("dns")
    resolves_fqdns = dns is not None and CheckResult.FOUND in (dns.checks or {}).values()
    if resolves_fqdns and decisions is None and "hosts" not in services:
        yield SHORT_NAMES_UNSERVED.problem(
            "short names do not resolve on this host: they need a hosts file, or a systemd-resolved that smeg-node "
            "has configured"
        )


def _clash_note(owner: ShortNameOwner, clashes: Collection[ShortNameClash]) -> Problem:
    labels = {clash.label for clash in clashes}
    is_plural = len(labels) > 1
    subject = f"the short {'names' if is_plural else 'name'} {first_few(labels)}"
    pronoun = "them" if is_plural else "it"
    fqdns = first_few(clash.fqdn for clash in clashes)
    if owner is ShortNameOwner.MEMBER:
        effect = f"still {'lead' if is_plural else 'leads'} to {fqdns}"
        return SHORT_NAME_HIDES.problem(f"{subject} {effect}, although this host's resolver knows {pronoun} now")
    effect = "do not resolve to the members" if is_plural else "does not resolve to the member"
    return SHORT_NAME_TAKEN.problem(f"{subject} {effect}, because {_REASONS[owner].format(it=pronoun)}", names=fqdns)
