"""The guides are written for users."""

import re
from pathlib import Path

import pytest

from tests.helpers.pasting import ROOT, printed_as_shown

DOCS = ROOT / "docs"
GUIDES = sorted([*DOCS.glob("start/*.md"), *DOCS.glob("guides/*.md")])
FOR_USERS = [ROOT / "README.md", ROOT / "CHANGELOG.md", *GUIDES, *sorted(DOCS.glob("reference/*.md"))]
SOURCE_FILE = re.compile(r"\w+\.py\b|(?<![\w./-])(?:smeg|actors|scenarios|tests)/\w+")
RELEASE_NUMBER = re.compile(r"\breleases?\s+\d+\b(?!\.\d)", re.IGNORECASE)


@pytest.mark.parametrize("page", GUIDES, ids=lambda page: page.name)
def test_a_guide_names_no_source_file(page: Path) -> None:
    assert SOURCE_FILE.findall(page.read_text()) == []


@pytest.mark.parametrize("page", FOR_USERS, ids=lambda page: page.name)
def test_users_read_versions_and_no_release_numbers(page: Path) -> None:
    assert RELEASE_NUMBER.findall(page.read_text()) == []


@pytest.mark.parametrize("index", [ROOT / "README.md", DOCS / "index.md"], ids=lambda page: page.name)
def test_a_table_of_contents_has_every_page(index: Path) -> None:
    pages = (str(page.relative_to(DOCS)) for page in DOCS.glob("*/*.md"))
    assert [page for page in pages if page not in index.read_text()] == []


@pytest.mark.parametrize(
    ("printed", "is_same"),
    [
        ("web   10.7.0.9  alive\nmore\nlines\ndone\n", True),
        ("web 10.1.2.3 pruned\ndone\n", False),
        ("web 10.1.2.3 alive\n", False),
        ("web 10.1.2.3 alive\ndone\nwarning\n", False),
    ],
)
def test_output_may_differ_from_the_tutorial_only_in_varying_and_omitted_parts(printed: str, is_same: bool) -> None:
    assert printed_as_shown(printed, "web 10.1.2.3 alive\n…\ndone\n") == is_same
