"""The table of gossip versions is the only place that says which version can do what."""

from __future__ import annotations

import re
from pathlib import Path

from smeg.gossip_versions import Since

TOP = Path(__file__).parents[1]
TABLE = TOP / "smeg/gossip_versions.py"
SOURCES = {
    str(path.relative_to(TOP)): path.read_text()
    for package in ("smeg", "actors")
    for path in (TOP / package).rglob("*.py")
    if path != TABLE
}


def test_the_version_of_a_member_is_compared_only_with_the_table() -> None:
    comparison = re.compile(r"record\.protocol (?:[<>]=?|[=!]=) (?!Since\.|VERSION\b)")
    assert [name for name, text in SOURCES.items() if comparison.search(text)] == []


def test_each_ability_in_the_table_is_asked_for() -> None:
    asked = {ability for text in SOURCES.values() for ability in re.findall(r"\bSince\.([A-Z_0-9]+)", text)}
    assert asked == {name for name, value in vars(Since).items() if isinstance(value, int) and name.isupper()}


def test_the_files_that_the_table_names_exist() -> None:
    assert [name for name in re.findall(r"`(smeg/[\w/.]+)`", TABLE.read_text()) if not (TOP / name).exists()] == []
