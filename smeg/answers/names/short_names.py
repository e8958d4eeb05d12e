"""The notes of `status` and `up` about members whose short names do not lead to them on this host."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from smeg.answers.names.dns_records import NameServices
from smeg.answers.shared.wording import first_few
from smeg.errors import Problem
from smeg.messages import CheckResult, ShortNameClash, ShortNameOwner, ShortNamesDecided
from smeg.problems.names import SHORT_NAME_HIDES, SHORT_NAME_TAKEN, SHORT_NAMES_UNSAVED, SHORT_NAMES_UNSERVED

NOTE_CODES = ("short-name-taken", "short-name-hides")
_REASONS = {
    ShortNameOwner.RESOLVER: "this host's resolver has another address for {it}",
    ShortNameOwner.HOSTS_FILE: "the hosts file or this host itself has {it} already",
    ShortNameOwner.OTHER_MESH: "another mesh had {it} first",
    ShortNameOwner.LOCAL_NETWORK: "this host ran a DNS server when it first saw {it}, and such a server may serve "
    "/etc/hosts to machines outside the mesh",
    ShortNameOwner.UNDECIDED: "this host's resolver has not said yet whether it knows {it}",
}


def clashes_of_others(decided: ShortNamesDecided | None, own_name: str) -> list[ShortNameClash]:
    """The clashes, except those of this node's own name: that means this host anyway."""
    return [clash for clash in decided.clashes if clash.label != own_name] if decided is not None else []


def fqdn_only_names(clashes: Iterable[ShortNameClash]) -> list[str]:
    """The long names of the members to which no short name leads."""
    return sorted(clash.long for clash in clashes if clash.owner is not ShortNameOwner.MEMBER)


def short_name_notes(decided: ShortNamesDecided | None, own_name: str) -> list[Problem]:
    clashes = clashes_of_others(decided, own_name)
    by_owner = {owner: [clash for clash in clashes if clash.owner is owner] for owner in ShortNameOwner}
    notes = [_note(owner, found) for owner, found in by_owner.items() if found]
    if decided is not None and decided.unsaved is not None:
        effect = "short names may resolve differently after a restart"
        notes.append(SHORT_NAMES_UNSAVED.caused_by(decided.unsaved, effect))
    return notes


def unserved_short_names(decided: ShortNamesDecided | None, services: NameServices) -> Iterator[Problem]:
    """A note if the host's resolver asks the daemon, but no actor gives short names."""
    dns = services.get("dns")
    finds_long_names = dns is not None and CheckResult.FOUND in (dns.checks or {}).values()
    if finds_long_names and decided is None and "hosts" not in services:
        yield SHORT_NAMES_UNSERVED.problem(
            "short names do not resolve on this host: they need a hosts file, or a systemd-resolved that smeg-node "
            "has configured"
        )


def _note(owner: ShortNameOwner, clashes: Collection[ShortNameClash]) -> Problem:
    labels = {clash.label for clash in clashes}
    s, does, it = ("s", "do", "them") if len(labels) > 1 else ("", "does", "it")
    subject = f"the short name{s} {first_few(labels)}"
    long = first_few(clash.long for clash in clashes)
    if owner is ShortNameOwner.MEMBER:
        message = f"{subject} still {'lead' if s else 'leads'} to {long}, although this host's resolver knows {it} now"
        return SHORT_NAME_HIDES.problem(message)
    message = f"{subject} {does} not resolve to the member{s}, because {_REASONS[owner].format(it=it)}"
    return SHORT_NAME_TAKEN.problem(message, names=long)
