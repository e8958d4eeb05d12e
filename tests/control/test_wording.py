"""Hints say which admin they mean."""

import pytest

from smeg.problems.admin_names import with_admin_names


@pytest.mark.parametrize(
    "named",
    [
        "run `smeg-cli invite` on an admin's machine (db or web), then here",
        "run it on an admin (db or web)",
        "ask an admin (db or web) for a new token",
        "an admin (db or web) can allow it",
        "make another member an admin first",
        "ask an admin of that mesh",
    ],
)
def test_only_a_reference_to_an_admin_gets_names_and_only_once(named: str) -> None:
    plain = named.replace(" (db or web)", "")
    assert with_admin_names(plain, ["db", "web"]) == with_admin_names(named, ["db", "web"]) == named
    assert with_admin_names(plain, []) == plain
