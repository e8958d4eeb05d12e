"""Counts function calls, as a measure of CPU time that is the same on every machine."""

from collections import Counter
from collections.abc import Callable
from cProfile import Profile
from pathlib import Path

TOP = Path(__file__).parents[2]


def calls_by_module(work: Callable[[], object]) -> Counter[str]:
    """The calls of the product's functions during `work`, by the name of their file."""
    with Profile() as profile:
        work()
    calls = Counter()
    for entry in profile.getstats():
        file = Path(getattr(entry.code, "co_filename", ""))  # A built-in function has none.
        if file.is_relative_to(TOP / "smeg") or file.is_relative_to(TOP / "actors"):
            calls[file.stem] += entry.callcount
    return calls
