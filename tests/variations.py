"""Cases of a test that only `make test-long` runs, because another case of the test states the same rule."""

from __future__ import annotations

import pytest


def long_cases(*cases: object) -> list:
    """These cases with the marker `long`. A tuple holds the values of several parameters."""
    return [pytest.param(*(case if isinstance(case, tuple) else (case,)), marks=pytest.mark.long) for case in cases]
