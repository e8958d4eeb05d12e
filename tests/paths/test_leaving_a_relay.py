"""WireGuard answers to where the last packet came from, so a late packet can draw a tunnel back to its relay."""

from __future__ import annotations

from scenarios.planned_runs import Run
from scenarios.run import play
from scenarios.script.files import library
from scenarios.script.reading import read


def test_two_peers_end_on_their_direct_path_although_a_packet_comes_between_their_moves() -> None:
    """With this size and seed, the packet comes in the 80 ms between the moves of the two ends."""
    script, _ = read(next(path for path in library() if path.stem == "peers-lose-each-other"))
    done, _ = play(Run(script, nodes=20, seed=1, world="simulated"), quiet=True)
    assert [verdict.what for verdict in done.verdicts if not verdict.held] == []
