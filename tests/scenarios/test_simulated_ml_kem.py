"""Simulated hosts agree on keys as real ones do, and on the same keys whenever a run is repeated."""

from random import Random

from actors.paths.key_agreement import Parties, accept, complete, offer
from scenarios.simulated.fakes import SimulatedMlKem
from smeg.documents.keys import NodeKey, Secret

ENDS = Parties("home", (NodeKey(b"1" * 32), b"a" * 32), (NodeKey(b"2" * 32), b"b" * 32))


def agreed(seed: int) -> Secret:
    asker, answerer = Random(seed).randbytes, SimulatedMlKem(Random(seed + 1).randbytes)
    seed_kept, public = offer(asker, SimulatedMlKem(asker))
    ciphertext, key = accept(public, ENDS, answerer)
    assert complete(seed_kept, ciphertext, ENDS, SimulatedMlKem(asker)) == key
    return key


def test_equal_runs_have_equal_keys() -> None:
    assert agreed(1) == agreed(1) != agreed(2)
