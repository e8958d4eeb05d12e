"""Says why a tunnel is silent, and what to do about it. A cause is named only if a test handshake has shown it.

A tunnel also falls silent when one end goes to sleep, and takes a moment to work again afterwards. So `status` reports
the trouble of a tunnel only when the trouble is confirmed.
"""

from __future__ import annotations

from collections.abc import Mapping

from smeg.answers.shared.mesh_view import MeshView
from smeg.config.keys import DEFAULT_WIREGUARD_PORT
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.gossip_versions import Since
from smeg.model.tunnels.path_state import AT_REST, Cause, Diagnosis
from smeg.problems.kind import USUAL, ProblemKind

DIAGNOSED_SECONDS = 3.0
"""The time for which a trouble has to last if a test has found its cause."""
UNDIAGNOSED_SECONDS = 20.0
"""The same without a cause. By then a member that has gone to sleep is pruned, and UDP has had two more tries."""
_INCONCLUSIVE = (Cause.ANSWERED, Cause.NO_REPORT)
"""The tunnel may be about to work, or the member may be gone."""
_FINDINGS: Mapping[Cause, tuple[str, str]] = {
    Cause.PORT_CLOSED: (
        "this host's packets do not arrive at UDP port {port} of {name}, although they reach another member",
        "port",
    ),
    Cause.NOT_ARRIVING: ("UDP packets from this host do not arrive at {name}", "outbound"),
    Cause.NO_ENDPOINT: (
        "{name} has no known endpoint in an address family (IPv4 or IPv6) that this host can use",
        USUAL,
    ),
    Cause.LOST_NEAR_RELAY: (
        "this host's packets do not arrive at {name}, and it is not known on which side of the relay they are lost",
        USUAL,
    ),
    Cause.ANSWERS_LOST: ("{name} receives this host's packets, but its answers do not arrive here", "inbound"),
    Cause.UNKNOWN_KEY: ("{name} has no tunnel for the WireGuard key of this node", USUAL),
    Cause.CLOCK_BEHIND: ("{name} refuses the handshake, and this host's clock is {seconds} s behind its own", "clock"),
    Cause.REFUSED: ("the handshake arrives at {name}, but its WireGuard does not accept it", USUAL),
    Cause.ANSWERED: ("{name} has answered a test handshake, so small packets get through in both directions", USUAL),
    Cause.UNWATCHED: ("locating the packet loss needs the capability NET_RAW on both hosts", USUAL),
    Cause.NO_REPORT: ("{name} has not answered by gossip either, so the cause is not known", USUAL),
}
"""The words for each cause, and the name of its remedy."""


def is_confirmed(view: MeshView, member: NodeKey, now: float, tested: NodeKey) -> bool:
    """Whether the trouble with the path to a member is real. `tested` is the end of the troubled tunnel: the member or
    its relay. A cause shows that this end has answered by gossip while its tunnel has not."""
    diagnosis = _diagnosis(view, tested)
    has_cause = diagnosis is not None and diagnosis.cause not in _INCONCLUSIVE
    seconds = min(view.history.seconds_unchanged(key, now) for key in (member, tested))
    return seconds >= (DIAGNOSED_SECONDS if has_cause else UNDIAGNOSED_SECONDS)


def is_silent_by_gossip(view: MeshView, member: NodeKey) -> bool:
    """Whether a member has not taken part in the test of its tunnel. A metered client can be asleep for minutes before
    it is pruned."""
    return _diagnosis(view, member) == Diagnosis(Cause.NO_REPORT)


def cause_clause(view: MeshView, member: NodeKey) -> str:
    """What is known about the cause, as a clause to append. Empty until the tunnel has been tested."""
    name, diagnosis = view.display_name(member), _diagnosis(view, member)
    if diagnosis is not None:
        words, _ = _FINDINGS[diagnosis.cause]
        return ": " + words.format(name=name, port=_port(view, member), seconds=diagnosis.seconds_behind)
    if view.table[member].record.protocol < Since.TUNNEL_TESTS:
        return f": {name} runs an older release, which cannot tell whether packets arrive there"
    return ""


def diagnosed_problem(kind: ProblemKind, message: str, view: MeshView, member: NodeKey) -> Problem:
    """A problem or a note about a member's tunnel, with the cause and the remedy for that cause."""
    diagnosis = _diagnosis(view, member)
    remedy = USUAL if diagnosis is None else _FINDINGS[diagnosis.cause][1]
    facts = {"name": view.display_name(member), "port": _port(view, member)}
    return kind.problem(message + cause_clause(view, member), remedy, **facts)


def best_diagnosed(view: MeshView, members: list[NodeKey]) -> NodeKey:
    """The member about whose tunnel most is known."""
    ranks = {key: found.cause.value for key in members if (found := _diagnosis(view, key)) is not None}
    return min(members, key=lambda key: (key not in ranks, ranks.get(key), view.display_name(key)))


def _diagnosis(view: MeshView, member: NodeKey) -> Diagnosis | None:
    return view.path_states.get(member, AT_REST).diagnosis


def _port(view: MeshView, member: NodeKey) -> int:
    endpoints = view.table[member].record.wireguard
    return endpoints[0].port if endpoints else DEFAULT_WIREGUARD_PORT
