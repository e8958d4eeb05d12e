"""Sealed messages have a rate limit of their own."""

from collections import Counter

from actors.paths.core import MESSAGE_BURST
from smeg import messages as m
from tests.paths.cores import MESH, Cores, store_of


class Counting(Cores):
    def __init__(self, nodes):
        self.counts = Counter()
        super().__init__(nodes, store_of(nodes), seed=0)

    def emitted(self, key, message):
        self.counts[type(message)] += 1
        super().emitted(key, message)


def test_a_flood_of_sealed_messages_displaces_no_other_path_message():
    one, two = MESH.founder("one"), MESH.founder("two")
    cores = Counting([one, two])
    for _ in range(2 * int(MESSAGE_BURST)):
        cores.send(one.key, m.SendSealed(MESH.id, two.key, b"question"))
    cores.send(one.key, m.SendTestStep(MESH.id, two.key, b"step"))
    cores.run(1)
    assert cores.counts[m.SealedReceived] == MESSAGE_BURST
    assert cores.counts[m.TestStepReceived] == 1
