"""Every command that a page, a message or a help text names exists, with the options that it is given there. So does
every page of the manual."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from smeg.cli.main import main as cli
from tests.cli.calls import PROGRAMS, mistake

ROOT = Path(__file__).parents[2]
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
CODE = re.compile(r"^```\w*\n(.*?)^```|`([^`\n]+)`", re.MULTILINE | re.DOTALL)
CALL = re.compile(rf"\b({'|'.join(PROGRAMS)}) +([^\n`|;&#>…]*)")
RELEVANT = re.compile(rf"{'|'.join(PROGRAMS)}|docs/")
"""A text without this names neither a command nor a page."""


def calls(text: str) -> Iterator[tuple[str, list[str]]]:
    for found in CALL.finditer(text.replace("\\\n", " ")):
        yield found[1], found[2].split()


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_commands_of_a_page_exist(page: Path) -> None:
    code = "\n".join(block or span for block, span in CODE.findall(page.read_text()))
    wrong = [
        f"{program} {' '.join(words)}: {problem}"
        for program, words in calls(code)
        if (problem := mistake(program, words))
    ]
    assert wrong == []


def text_of(node: ast.AST) -> str:
    """The text of a string in a program, with `X` for each part that is filled in at run time. It is empty for anything
    else."""
    match node:
        case ast.JoinedStr(values=values):
            return "".join(str(part.value) if isinstance(part, ast.Constant) else "X" for part in values)
        case ast.Constant(value=str(text)):
            return text
    return ""


def lacks_last_value(words: list[str]) -> bool:
    """Whether a call of smeg-cli ends with an option that needs a value."""
    command: click.Command = cli
    for word in words:
        if isinstance(command, click.Group):
            command = command.get_command(click.Context(command), word) or command
    options = (each for each in command.params if isinstance(each, click.Option) and not each.is_flag)
    return any(words[-1] in each.opts for each in options if words)


@pytest.mark.slow
def test_commands_and_pages_in_messages_and_help_texts_exist() -> None:
    wrong, pages = [], set()
    for file in [path for top in ("smeg", "actors", "scenarios") for path in (ROOT / top).rglob("*.py")]:
        source = file.read_text()
        if not RELEVANT.search(source):
            continue
        nodes = list(ast.walk(ast.parse(source)))
        docstrings = {each.value for each in nodes if isinstance(each, ast.Expr)}
        for each in nodes:
            text = text_of(each)
            if not RELEVANT.search(text):
                continue
            pages |= set(re.findall("smeg-cli manual ([a-z-]+)", text))
            if (
                not file.is_relative_to(ROOT / "scenarios")
                and each not in docstrings
                and re.search(r"docs/[a-z/-]+\.md", text)
            ):
                wrong.append(f"{file.relative_to(ROOT)}: {text}: only a copy of the repository has this page")
            for program, words in calls("\n".join(re.findall(r"`([^`]+)`", text))):
                if problem := mistake(program, words):
                    wrong.append(f"{file.relative_to(ROOT)}: {program} {' '.join(words)}: {problem}")
                elif program == "smeg-cli" and each not in docstrings and lacks_last_value(words):
                    wrong.append(f"{file.relative_to(ROOT)}: {program} {' '.join(words)}: lacks a value")
    assert wrong == []
    assert pages >= {"dns", "configuration", "scenarios"}
    shown = {page: CliRunner().invoke(cli, ["manual", page]).stdout for page in pages}
    assert [page for page, text in shown.items() if not re.match(r"(<!--.*-->\n)?# ", text)] == []
