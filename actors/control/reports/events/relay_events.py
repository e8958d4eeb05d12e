"""Words the event `relay`: what a client has seen of its relay, and why it leaves or keeps it."""

from math import ceil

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


def _answers(counts: EchoCounts) -> str:
    if counts.rtt is None:
        return "answered none"
    milliseconds = ceil(counts.rtt * 1000)
    return f"missed {counts.lost} (best reply within {milliseconds} ms)"
