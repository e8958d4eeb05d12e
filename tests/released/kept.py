"""The records that `write.py` has made of each release.

The code and the tests number the releases. Users see only the versions, which `VERSIONS` gives.
"""

import json
import lzma
from pathlib import Path
from typing import Any

import pytest

VERSIONS = {
    1: "0.1.0", 2: "1.1.0", 3: "1.2.0", 4: "1.3.0", 5: "1.4.0", 6: "1.5.0", 7: "1.6.0", 8: "1.7.0", 9: "1.8.0",
    10: "1.9.0", 11: "2.0.0",
}  # fmt: skip
COMMITS = {
    1: "a2b2bb9", 2: "745014a", 3: "22a930f", 4: "f3a476d", 5: "2cd0695", 6: "33c3692", 7: "7675112", 8: "964352e8",
    9: "36a9f8b46", 10: "3ce9fb133", 11: "7f17a24e3",
}  # fmt: skip
"""The commit of each release."""
RELEASES: dict[int, dict[str, Any]] = {
    number: json.loads(lzma.decompress(Path(__file__).with_name(f"release-{number}.json.xz").read_bytes()))
    for number in COMMITS
}
NEWEST = max(RELEASES)
"""The only release whose daemons have to work beside today's. What the others have stored must still open."""


def since(first: int) -> list[int]:
    """The numbers of this release and of all later ones."""
    return [number for number in RELEASES if number >= first]


def newest_first(first: int = 1) -> list[Any]:
    """The same as parameters of a test. All but the newest release have the marker `long`."""
    return [pytest.param(number, marks=[] if number == NEWEST else [pytest.mark.long]) for number in since(first)[::-1]]


def each(part: str) -> list[tuple[int, str]]:
    """Pairs of a release number and a name, for every name in this part of the release's record."""
    return [(number, name) for number, kept in RELEASES.items() for name in kept[part]]
