"""Each guide is short, has the same parts, and is written for users of today's release."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.helpers.pasting import ROOT, printed_as_shown

LIST = ROOT / "docs/guides/recipes.md"
GUIDES = sorted(set(LIST.parent.glob("*.md")) - {LIST})
TASKS = [page for page in GUIDES if page.name != "troubleshooting.md"]
START = sorted((ROOT / "docs/start").glob("*.md"))
QUESTIONS = ROOT / "docs/start/can-it.md"
SOURCE_FILE = re.compile(r"\w+\.py\b|(?<![\w./-])(?:smeg|actors|scenarios|tests)/\w+")
RELEASE_NUMBER = re.compile(
    r"\b(?:releases?|versions?|smegmesh):?\s+\d|(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)", re.IGNORECASE
)

every_task = pytest.mark.parametrize("page", TASKS, ids=lambda page: page.name)


@every_task
def test_a_guide_has_at_most_600_words(page: Path) -> None:
    assert len(page.read_text().split()) <= 600


@every_task
def test_a_guide_has_commands_then_a_check_then_two_or_three_failures(page: Path) -> None:
    steps, _, rest = page.read_text().partition("\n## Check that it works\n")
    failures = rest.partition("\n## If it goes wrong\n")[2]
    assert "```sh\n" in steps
    assert failures.count("\n- **") in (2, 3)


@pytest.mark.parametrize("page", [*START, LIST, *GUIDES], ids=lambda page: page.name)
def test_a_page_names_no_source_file_and_no_release(page: Path) -> None:
    assert SOURCE_FILE.findall(page.read_text()) == []
    assert RELEASE_NUMBER.findall(page.read_text()) == []


def test_each_question_has_a_short_answer_that_begins_with_yes_or_no_and_has_a_link() -> None:
    sections = re.findall(r"^### (.+)\n\n([\s\S]+?)\n(?=\n#|\Z)", QUESTIONS.read_text(), re.MULTILINE)
    assert len(sections) == QUESTIONS.read_text().count("\n### ") > 0
    for question, answer in sections:
        lines = answer.splitlines()
        assert re.match(r"(Yes|No)[,.]", answer), question
        assert "](" in answer, question
        assert len(lines) <= 3, question
        assert max(map(len, lines)) <= 120, question


def test_the_list_has_every_guide() -> None:
    assert [page.name for page in GUIDES if f"]({page.name})" not in LIST.read_text()] == []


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
