"""An upgrade is not rolled back for a fault that the former version may not have checked for."""

from pathlib import Path

import pytest

from smeg.problems.catalogue import KINDS, is_problem
from smeg.problems.first_checked import NEW_CHECKS, OWN_FAILURES, was_undetected_in


@pytest.mark.parametrize(
    ("code", "former_version", "expected"),
    [
        ("misrouted", "1.9.0", True),
        ("misrouted", "1.10.0", True),
        ("misrouted", "2.0.0", False),
        ("misrouted", "10.0.0", False),
        ("unsupported-version", "2.0.0", True),
        ("actor-stuck", "1.8.0", False),
        ("mesh-damaged", "1.8.0", False),
        ("an-unexpected-error", "1.8.0", False),
    ],
)
def test_only_a_newer_check_of_the_surroundings_finds_old_faults(
    code: str, former_version: str, expected: bool
) -> None:
    assert was_undetected_in(code, former_version) is expected


def test_every_problem_that_2_0_lacks_is_listed() -> None:
    listed = {*NEW_CHECKS.split(), *OWN_FAILURES.split()}
    of_2_0 = Path(__file__).with_name("problems_of_2_0.txt").read_text().split()
    assert set(filter(is_problem, KINDS)) - set(of_2_0) <= listed <= KINDS.keys()
