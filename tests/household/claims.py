"""Which findings are true in a situation, and which cause a machine has to name there.

A finding is false unless this file says when it is true. So a new problem or note cannot pass unnoticed.
"""

import re
from collections.abc import Iterable, Set
from typing import NamedTuple

from smeg.model.routes.withheld_offers import NOT_CHECKED
from tests.household.situation import MEMBERS, NEEDED, Situation

_ALWAYS_TRUE = ("admin-key-only-here", "no-ml-kem", "overloaded", "slow-relay", "tables-not-held")
"""The household has no backup. The other notes describe the computer that runs the test."""
_CHECKS_OF_THIS_COMPUTER = ("clock", "rights", "wireguard")
_GOSSIP_PORT = "51800"


class Finding(NamedTuple):
    severity: str
    """`problem` or `note`."""
    code: str
    message: str
    hint: str

    @property
    def members(self) -> set[str]:
        """The members that the message names."""
        return set(re.findall(r"[\w-]+", self.message)) & set(MEMBERS)

    def __str__(self) -> str:
        return f"{self.severity} {self.code}: {self.message} (hint: {self.hint})"


def is_true(finding: Finding, machine: str, missed: Set[str], just_started: Set[str], situation: Situation) -> bool:
    """Whether `status` on a machine may say this. `missed` are the members that have not answered its requests, or
    whose daemons have `just_started`."""
    named, others = finding.members - {machine}, set(MEMBERS) - {machine}
    match finding.code:
        case "no-peer":
            refusal = f"{situation.address_of_server(machine)}:{_GOSSIP_PORT} (refused)"
            may_refuse = situation.absent.get("server") == "stopped" or "server" in just_started
            return "server" in missed and (may_refuse or refusal not in finding.message)
        case "alone":
            return others <= missed
        case "not-alive":
            # A laptop that is away is nobody's concern.
            without_daemon = situation.absent.keys() | just_started
            is_cause_true = "does not run" not in finding.message or named <= without_daemon
            return bool(named) and named <= missed & set(NEEDED) and is_cause_true
        case "not-reached" | "unreachable":
            # Both say that the member is alive.
            return bool(named) and named <= missed and all(map(situation.is_connected, (machine, *named)))
        case code:
            return code in _ALWAYS_TRUE


def is_true_after_outage(finding: Finding, returned: Set[str]) -> bool:
    """A subnet router is a last resort for some seconds after its outage. `returned` had one not long ago."""
    is_on_probation = finding.code == "subnet-router-impaired" and NOT_CHECKED in finding.message
    return is_on_probation and bool(finding.members & returned)


def is_true_of_doctor(finding: Finding, machine: str, missed: Set[str], situation: Situation) -> bool:
    """Like `is_true`, for a finding that `status` has not shown. No host has a fault of its own."""
    match finding.code:
        case "daemon":
            return bool(missed & set(NEEDED))
        case "dns":
            return not situation.has_dns(machine)
        case check:
            return finding.severity == "note" and check in _CHECKS_OF_THIS_COMPUTER


class NobodyAnswers(NamedTuple):
    """The machine reaches no member. That is a problem, which names the server's address, its port, and the result."""

    address: str
    results: tuple[str, ...]

    def is_named_by(self, finding: Finding) -> bool:
        wordings = (f"{self.address}:{_GOSSIP_PORT} ({result})" for result in self.results)
        return finding.severity == "problem" and any(wording in finding.message for wording in wordings)

    def __str__(self) -> str:
        return f"a problem with {self.address}:{_GOSSIP_PORT} ({' or '.join(self.results)})"


class IsMissing(NamedTuple):
    """The machine lacks a member on which others depend."""

    member: str

    def is_named_by(self, finding: Finding) -> bool:
        # `doctor` repeats the note `alone` under a code of its own.
        is_alone = finding.code == "no-peer" or finding.message.startswith("no other member of home answers")
        return is_alone or self.member in finding.members

    def __str__(self) -> str:
        return f"that {self.member} does not answer"


Cause = NobodyAnswers | IsMissing


def cause(machine: str, silent: Set[str], situation: Situation) -> Cause | None:
    """What a machine has to say. `silent` are the members that do not answer its requests."""
    if situation.is_connected(machine):
        return IsMissing("nas") if "nas" in silent and not situation.is_connected("nas") else None
    if silent < set(MEMBERS) - {machine}:
        return IsMissing("server")
    return NobodyAnswers(situation.address_of_server(machine), _results_of_dialling(machine, situation))


def _results_of_dialling(machine: str, situation: Situation) -> tuple[str, ...]:
    if not situation.has_way_to_server(machine):
        return ("no answer",)
    if situation.absent["server"] == "stopped":
        return ("refused",)
    # In the network at home, the request for the server's hardware address fails, and the kernel reports that.
    return ("no answer", "no route") if situation.places["server"] == "home" else ("no answer",)


def is_named(due: Cause, findings: Iterable[Finding]) -> bool:
    return any(map(due.is_named_by, findings))
