"""Explains why a tunnel gets no response, and how to fix it. A cause is named only if a test handshake has shown it.

A tunnel also stops responding when one end suspends, and needs a moment to recover afterwards. So `status` reports a
failure only after it has lasted for a while.
"""

from collections.abc import Mapping
from math import inf

from actors.control.reports.shared.mesh_view import MeshView
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.tunnels.path_state import DEFAULT_STATE, Cause, Diagnosis
from smeg.problems.kind import DEFAULT_REMEDY, ProblemKind
from smeg.wire.ports import DEFAULT_WIREGUARD_PORT

DIAGNOSED_SECONDS = 3.0
"""How long a failure has to last before it is reported, if a test has found its cause."""
UNDIAGNOSED_SECONDS = 20.0
"""The same without a cause. By then a suspended member has been pruned, and UDP has been retried twice."""
_INCONCLUSIVE = (Cause.ANSWERED, Cause.NO_REPORT)
"""With these results, the tunnel may be about to recover, or the member may be offline."""
_CAUSES: Mapping[Cause, tuple[str, str]] = {
    Cause.PORT_CLOSED: (
        "this host's packets do not arrive at UDP port {port} of {name}, although they reach another member",
        "port",
    ),
    Cause.NOT_ARRIVING: ("UDP packets from this host do not arrive at {name}", "outbound"),
    Cause.NO_ENDPOINT: (
        "{name} has no known endpoint in an address family (IPv4 or IPv6) that this host can use",
        DEFAULT_REMEDY,
    ),
    Cause.LOST_NEAR_RELAY: (
        "this host's packets do not arrive at {name}, and it is not known on which side of the relay they are lost",
        DEFAULT_REMEDY,
    ),
    Cause.ANSWERS_LOST: ("{name} receives this host's packets, but its answers do not arrive here", "inbound"),
    Cause.UNKNOWN_KEY: ("{name} has no tunnel for the WireGuard key of this node", DEFAULT_REMEDY),
    Cause.CLOCK_BEHIND: ("{name} refuses the handshake, and this host's clock is {seconds} s behind its own", "clock"),
    Cause.REFUSED: ("the handshake arrives at {name}, but its WireGuard does not accept it", DEFAULT_REMEDY),
    Cause.ANSWERED: (
        "{name} has answered a test handshake, so small packets get through in both directions",
        DEFAULT_REMEDY,
    ),
    Cause.UNWATCHED: ("locating the packet loss needs the capability NET_RAW on both hosts", DEFAULT_REMEDY),
    Cause.NO_REPORT: ("{name} has not answered by gossip either, so the cause is not known", DEFAULT_REMEDY),
}
"""For each cause: its message, and the name of its remedy in the `ProblemKind`."""


def is_confirmed(view: MeshView, member: NodeKey, now: float, far_end: NodeKey) -> bool:
    """Whether the failure of the path to a member has lasted long enough to report. `far_end` is the other end of the
    failing tunnel: the member or its relay. A known cause proves that this end still responds to gossip."""
    diagnosis = _diagnosis(view, far_end)
    has_cause = diagnosis is not None and diagnosis.cause not in _INCONCLUSIVE
    seconds = min(view.history.seconds_unchanged(key, now) for key in (member, far_end))
    return seconds >= (DIAGNOSED_SECONDS if has_cause else UNDIAGNOSED_SECONDS)


def is_silent_by_gossip(view: MeshView, member: NodeKey) -> bool:
    """Whether a member has not taken part in the test of its tunnel either. It may be a suspended client on a metered
    connection, which is pruned only after minutes."""
    return _diagnosis(view, member) == Diagnosis(Cause.NO_REPORT)


def cause_clause(view: MeshView, member: NodeKey) -> str:
    """The cause, as a clause to append to a message. Empty until the tunnel has been tested."""
    name = view.display_name(member)
    diagnosis = _diagnosis(view, member)
    if diagnosis is not None:
        template, _ = _CAUSES[diagnosis.cause]
        return ": " + template.format(name=name, port=_port(view, member), seconds=diagnosis.seconds_behind)
    return ""


def diagnosed_problem(kind: ProblemKind, message: str, view: MeshView, member: NodeKey) -> Problem:
    diagnosis = _diagnosis(view, member)
    remedy = DEFAULT_REMEDY
    if diagnosis is not None:
        _template, remedy = _CAUSES[diagnosis.cause]
    message += cause_clause(view, member)
    return kind.problem(message, remedy, name=view.display_name(member), port=_port(view, member))


def best_diagnosed(view: MeshView, members: list[NodeKey]) -> NodeKey:
    """The member whose tunnel has the most specific diagnosis. `Cause` numbers the most specific causes first."""

    def rank(member: NodeKey) -> tuple[float, str]:
        diagnosis = _diagnosis(view, member)
        cause_number = inf if diagnosis is None else diagnosis.cause.value
        return cause_number, view.display_name(member)

    return min(members, key=rank)


def _diagnosis(view: MeshView, member: NodeKey) -> Diagnosis | None:
    return view.path_states.get(member, DEFAULT_STATE).diagnosis


def _port(view: MeshView, member: NodeKey) -> int:
    endpoints = view.table[member].record.wireguard
    return endpoints[0].port if endpoints else DEFAULT_WIREGUARD_PORT
