"""Chooses a client's relay by latency. A hash decides among equally near peers, so that one site stays balanced."""

from collections.abc import Mapping
from functools import partial
from hashlib import blake2b

from smeg.documents.keys import NodeKey

MIN_GAIN_SECONDS = 0.02
MIN_GAIN_FRACTION = 1 / 3


def nearest_relay(client: NodeKey, by_hash: NodeKey, rtts: Mapping[NodeKey, float]) -> NodeKey:
    """`rtts` has the hash's choice, if that was measured, and the peers that may win."""
    if by_hash not in rtts:
        return by_hash

    lowest_rtt = min(rtts.values())
    nearest: list[NodeKey] = []
    for peer, rtt in rtts.items():
        beats_default = _is_much_less(rtt, rtts[by_hash])
        ties_with_best = not _is_much_less(lowest_rtt, rtt)
        if beats_default and ties_with_best:
            nearest.append(peer)

    # By the lowest RTT alone, all clients of a site would choose the same peer.
    return min(nearest, key=partial(rendezvous_hash, client), default=by_hash)


def _is_much_less(rtt: float, other: float) -> bool:
    return other - rtt >= max(MIN_GAIN_SECONDS, MIN_GAIN_FRACTION * other)


def rendezvous_hash(client: NodeKey, peer: NodeKey) -> bytes:
    """Unlike the hash ring, it is even among as few as two peers. No other member has to compute it."""
    return blake2b(client + peer, digest_size=8).digest()
