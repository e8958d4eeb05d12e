"""The index of annexes and the IPv4 numbers that follow it agree with a scan of all annexes, after any changes."""

from random import Random

import pytest

from smeg.documents.annexes import Annex
from smeg.model.addressing import ipv4, seniority
from smeg.model.addressing.host_numbers import HostNumbers
from smeg.model.membership.annex_table import AnnexTable, annexes_with_label, authors
from tests.actors.device_bench import members


@pytest.mark.slow_variations
@pytest.mark.parametrize("seed", range(5))
def test_numbers_and_labels_follow_the_changes(seed: int) -> None:
    random, everybody = Random(seed), members(8)
    present, annexes, earlier = everybody, AnnexTable(), [HostNumbers()]
    for _ in range(400):
        node, number = random.choice(everybody.ranks.keys), random.randrange(6)
        if random.random() < 0.3:
            member = everybody[node]
            present = present.change({node: random.choice((None, *[member] * 9))})
        else:
            held = seniority.body({seniority.number_claim(number): random.randrange(1, 9)})
            label, body = random.choice(((ipv4.LABEL, ipv4.encode_number(number)), (seniority.LABEL, held)))
            withdraws = label in annexes.get(node, ()) and random.random() < 0.3
            annexes = annexes.with_annexes(
                node, {label: None if withdraws else Annex("", b"", b"", node, label, 1, body)}
            )
        if random.random() < 0.6:
            # Threads may continue from any earlier snapshot.
            earlier.append(random.choice(earlier[-3:]).after(present, annexes))
            assert dict(earlier[-1].kept) == ipv4.resolve_numbers(ipv4.published_numbers(annexes), present, annexes)
            assert dict(annexes_with_label(annexes, ipv4.LABEL)) == annexes_with_label(dict(annexes), ipv4.LABEL)
            assert authors(annexes, seniority.LABEL.__eq__) == authors(dict(annexes), seniority.LABEL.__eq__)
