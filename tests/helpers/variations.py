"""A plugin for pytest: cases of a test that `make test` leaves to slower suites, because they vary another case."""

import pytest


def long_cases(*cases: object) -> list:
    """These cases with the marker `long`. A tuple holds the values of several parameters."""
    return [pytest.param(*(case if isinstance(case, tuple) else (case,)), marks=pytest.mark.long) for case in cases]


# This runs before `-m` selects tests.
@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    begun = set()
    for item in items:
        if item.get_closest_marker("slow_variations") and not item.get_closest_marker("long"):
            test = item.nodeid.partition("[")[0]
            if test in begun:
                item.add_marker(pytest.mark.slow)
            begun.add(test)
