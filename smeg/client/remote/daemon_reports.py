"""Formats the problems that the two daemons report during `smeg-cli add`, and decides whether to blame a firewall.

The new member may run any release, and its output is untrusted. So all fields are optional, and their number and length
are limited. The CLI escapes control characters when it prints the text.
"""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from smeg.errors import LocalError
from smeg.problems import tunnels

MAX_FINDINGS = 10
"""How many problems, and how many notes, are shown for one machine. A daemon lists root causes first."""
MAX_CHARACTERS = 1000
"""A longer message or hint is cut off."""
_SYMPTOMS = frozenset({
    tunnels.NO_PEER.code, tunnels.PEER_UNREACHABLE.code, tunnels.MEMBER_UNREACHABLE.code,
    tunnels.UDP_BLOCKED.code, tunnels.ISOLATED_PEER.code, tunnels.MEMBERS_OFFLINE.code,
})  # fmt: skip


class Finding(Struct, frozen=True):
    """A problem or a note in the output of `smeg-cli status`."""

    code: str = ""
    message: str = ""
    hint: str = ""

    @property
    def is_symptom(self) -> bool:
        """Whether it only says that other members do not respond, without naming a cause."""
        return self.code in _SYMPTOMS


class DaemonReport(Struct, frozen=True):
    problems: tuple[Finding, ...] = ()
    notes: tuple[Finding, ...] = ()

    def without_symptoms(self) -> DaemonReport:
        problems = tuple(each for each in self.problems if not each.is_symptom)
        return DaemonReport(problems, tuple(each for each in self.notes if not each.is_symptom))


def describe_findings(findings: Sequence[Finding]) -> list[str]:
    """One line for each finding of the new member, with its hint."""
    lines = []
    for finding in findings[:MAX_FINDINGS]:
        parts = [*_messages("it reports", [finding]), *_hints("on that machine", [finding])]
        lines.append("; ".join(parts))
    return [*lines, *_omitted_line("it reports", findings)]


def unreachable_error(
    observation: str, remote: DaemonReport, local: DaemonReport, port_advice: Sequence[str], is_port_closed: bool
) -> LocalError:
    """The error for a new member that has joined, but does not respond. `observation` says what this machine saw.
    `port_advice`, empty for a client, is shown if a port was found closed, or if neither daemon knows a cause."""
    local_causes = local.without_symptoms().problems
    knows_cause = bool(local_causes or remote.without_symptoms().problems)
    # A symptom's hint is to open ports on the other members. That is needless if the new member accepts connections.
    remote_advice = remote.without_symptoms() if port_advice else remote
    shown_port_advice = port_advice if is_port_closed or not knows_cause else ()

    messages = [
        observation,
        *_messages("it reports", remote.problems),
        *_messages("this machine reports", local_causes),
        *_messages("it notes", remote.notes),
    ]
    hints = [
        *_hints("on that machine", remote_advice.problems),
        *_hints("on this machine", local_causes),
        *shown_port_advice,
        *_hints("on that machine", remote_advice.notes),
    ]
    advice = "\n".join(hints or ["run `smeg-cli doctor` on both machines"])
    return LocalError("not-reached", "\n".join(messages), f"{advice}\nthen run this command again")


def _messages(prefix: str, findings: Sequence[Finding]) -> Iterator[str]:
    yield from (f"{prefix}: {_one_line(each.message or each.code)}" for each in findings[:MAX_FINDINGS])
    yield from _omitted_line(prefix, findings)


def _omitted_line(prefix: str, findings: Sequence[Finding]) -> list[str]:
    omitted = len(findings) - MAX_FINDINGS
    return [f"{prefix} {omitted} more, which `smeg-cli status` shows"] if omitted > 0 else []


def _hints(place: str, findings: Sequence[Finding]) -> list[str]:
    return [f"{place}: {_one_line(each.hint)}" for each in findings[:MAX_FINDINGS] if each.hint]


def _one_line(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= MAX_CHARACTERS else f"{line[:MAX_CHARACTERS]}…"
