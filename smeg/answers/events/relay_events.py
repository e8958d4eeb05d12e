"""Words what a client has seen of its relay, and why it leaves or keeps it: the event `relay`, and what remains of it
in `status` and `why`."""

from __future__ import annotations

from math import ceil

from smeg.answers.shared.mesh_view import MeshView
from smeg.answers.shared.wording import first_few
from smeg.model.tunnels.relay_comparison import Comparison, Decision, EchoCounts

_DECISIONS = {
    Decision.MOVES: "this node moves to {standby}",
    Decision.RETURNS: "this node moves to {standby}, which it prefers",
    Decision.STAYS: "this node keeps its relay",
    Decision.STANDBY_EXCLUDED: "this node keeps its relay, because {standby} is unavailable or a last resort",
    Decision.SUSPECTS_OWN_LINK: (
        "the last relay did as badly, so this node's own link may be full; it keeps its relay, and compares none for "
        "an hour"
    ),
}


def describe_decision(comparison: Comparison, decision: Decision, relay: str, standby: str) -> str:
    """`relay` and `standby` are the names of the two peers."""
    seen = f"the relay {relay} {_answers(comparison.relay)}, and the standby {standby} {_answers(comparison.standby)}"
    return f"of {comparison.pairs} pings each, {seen}: {_DECISIONS[decision].format(standby=standby)}"


def describe_relay_choice(view: MeshView, now: float) -> str:
    """The bans and the pause that earlier comparisons have left in force. Empty if there are none."""
    choice, clauses = view.relay_choice, []
    if choice.avoided:
        names = first_few(map(view.display_name, choice.avoided))
        clauses.append(f"this node avoids {names} as a relay for now, because of lost or late test pings")
    if choice.compares_from is not None and now < choice.compares_from:
        minutes = ceil((choice.compares_from - now) / 60)
        cause = "two relays in a row did worse than their standby"
        clauses.append(f"{cause}, so this node compares no relays for another {minutes} min")
    return "; ".join(clauses)


def _answers(counts: EchoCounts) -> str:
    if counts.rtt is None:
        return "answered none"
    milliseconds = ceil(counts.rtt * 1000)
    return f"missed {counts.lost} (best reply within {milliseconds} ms)"
