"""After random commands, the tunnels, the ACL and an admin's lists are as `model.py` says. `SMEG_SEQUENCES=100` runs
more."""

import os

import pytest

from smeg.acl.access import Access
from tests.access import guest_steps, steps
from tests.access.comparison import settled_differences
from tests.access.sequence import NothingToPickError, Sequence
from tests.helpers.variations import long_cases

pytestmark = pytest.mark.slow
SEQUENCES = int(os.environ.get("SMEG_SEQUENCES", "24"))
GUEST_SEEDS = range(SEQUENCES // 3)
OTHER_SEEDS = range(SEQUENCES - len(GUEST_SEEDS))


def attempt(run, step):
    """Returns whether the step was possible."""
    run.log.append(step.__name__)
    try:
        step(run)
    except NothingToPickError:
        run.log.pop()
        return False
    differences = settled_differences(run)
    assert not differences, "\n".join(differences)
    return True


def play(seed, opening, weights, length):
    run = Sequence(seed)
    try:
        for step in opening:
            attempt(run, step)
        for _ in range(length):
            drawn = run.random.choices(list(weights), weights.values(), k=100)
            assert any(attempt(run, step) for step in drawn)
    finally:
        print(*run.log, sep="\n")  # pytest shows this after a failure.


def play_with_guests(seed):
    play(seed, guest_steps.OPENING, guest_steps.WEIGHTS, length=18)


@pytest.mark.parametrize("seed", [*OTHER_SEEDS[:3], *long_cases(*OTHER_SEEDS[3:])])
def test_members_allow_exactly_what_the_commands_have_left(seed):
    play(seed, steps.OPENING, steps.WEIGHTS, length=30)


@pytest.mark.parametrize("seed", [*GUEST_SEEDS[:2], *long_cases(*GUEST_SEEDS[2:])])
def test_guests_reach_exactly_what_was_named(seed):
    play_with_guests(seed)


def test_the_sequences_find_a_planted_fault_that_lets_all_include_guests(monkeypatch):
    monkeypatch.setattr(Access, "sources", Access.bitmap)
    with pytest.raises(AssertionError, match=r"tag:guest.* reaches the ports \{[^}]*4[^}]*\} of .*, and not"):
        list(map(play_with_guests, GUEST_SEEDS))
