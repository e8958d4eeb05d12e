"""Writes the list of commands in `docs/reference/commands.md` from their help: `python -m tests.cli.page`.

The text above the list is written by hand, and stays as it is.
"""

from __future__ import annotations

import inspect
import re
import textwrap
from collections.abc import Container, Iterable, Iterator
from pathlib import Path

import click

from actors.program import main as node
from smeg.api.main import main as api
from smeg.cli.main import COMMANDS
from smeg.cli.main import main as cli
from smeg.cli.sections import subcommands

FILE = Path(__file__).parents[2] / "docs/reference/commands.md"
_MARK = "<!-- `python -m tests.cli.page` writes the rest of this page from the help of the commands. -->"
_SHARED_OPTIONS = {option.get_help_record(click.Context(cli)) for option in cli.params}
_CODE = re.compile(r"`([^`]+)`|(--[a-z][a-z0-9-]*|(?<!\S)[^\s`\[]*[_*][^\s`]*[^\s`.,;\]]|\d+<=x<=\d+)")
"""Text in backticks, an option, or a word that Markdown would take for markup."""

Option = tuple[str, str]
"""The names and the meaning of an option, as `--help` prints them."""


def page() -> str:
    by_hand = FILE.read_text().partition(_MARK)[0]
    commands = subcommands(cli)
    explained: dict[Option, str] = {}
    blocks = [by_hand + _MARK, "## All commands", "\n".join(_overview()), *_program(cli, "smeg-cli")]
    blocks.append("`--socket`, `--json`, `--format` and `--timeout` work before or after every command.")
    for subject, entries in COMMANDS.items():
        # Without the prefix, the subjects Watch and Rules would take the anchors of the commands with these names.
        blocks.append(f"## Commands: {subject}")
        for entry in entries:
            blocks += _section(commands[entry.name], entry.name, explained)
    blocks += [*_program(node, "smeg-node"), *_program(api, "smeg-api")]
    return "\n\n".join(blocks) + "\n"


def _overview() -> Iterator[str]:
    yield "| Subject | Commands |\n|---|---|"
    for subject, entries in COMMANDS.items():
        links = ", ".join(f"[`{entry.name}`](#{entry.name})" for entry in entries)
        yield f"| {subject} | {links} |"


def _program(command: click.Command, name: str) -> Iterator[str]:
    yield f"## {name}"
    yield from _help(command, name)
    yield from _table(_options(command))


def _section(command: click.Command, name: str, explained: dict[Option, str]) -> Iterator[str]:
    """A command that shares several options with an earlier command links to that command instead of repeating them.
    `explained` has the first command of each option, and gets this command's options."""
    yield f"### {name}"
    yield from _help(command, f"smeg-cli {name}")
    options = _options(command, _SHARED_OPTIONS)
    by_command: dict[str, list[Option]] = {}
    for option in options:
        by_command.setdefault(explained.setdefault(option, name), []).append(option)
    linked = {other: shared for other, shared in by_command.items() if other != name and len(shared) > 1}
    yield from _table(option for option in options if explained[option] not in linked)
    yield from (_same_as(other, shared) for other, shared in linked.items())
    if isinstance(command, click.Group):
        for inner_name, inner in subcommands(command).items():
            yield from _section(inner, f"{name} {inner_name}", explained)


def _same_as(command: str, options: list[Option]) -> str:
    *others, last = (f"`{re.findall('--[a-z-]+', names)[0]}`" for names, _ in options)
    link = f"[`{command}`](#{command.replace(' ', '-')})"
    return _wrapped(f"The options {', '.join(others)} and {last} are the same as for {link}.")


def _help(command: click.Command, call: str) -> Iterator[str]:
    """The usage, if the command has arguments, and the paragraphs of the help."""
    context = click.Context(command)
    if arguments := [piece for each in command.params for piece in each.get_usage_pieces(context)]:
        yield f"`{call} {' '.join(arguments)}`"
    for paragraph in inspect.cleandoc(command.help).split("\n\n"):
        yield f"```\n{textwrap.dedent(paragraph)}\n```" if paragraph.startswith(" ") else _wrapped(_markdown(paragraph))


def _options(command: click.Command, left_out: Container[Option] = ()) -> list[Option]:
    context = click.Context(command)
    options = [each.get_help_record(context) for each in command.params if isinstance(each, click.Option)]
    return [option for option in options if option is not None and option not in left_out]


def _table(options: Iterable[Option]) -> Iterator[str]:
    if rows := [_row(*option) for option in options]:
        yield "\n".join(["| Option | Meaning |", "|---|---|", *rows])


def _wrapped(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False)


def _row(names: str, meaning: str) -> str:
    # GitHub and MkDocs disagree on how to write a | inside code in a table.
    return f"| `{names.replace('|', '/')}` | {_markdown(meaning)} |"


def _markdown(text: str) -> str:
    return _CODE.sub(lambda found: f"`{found[1] or found[2]}`", " ".join(text.split()))


if __name__ == "__main__":
    FILE.write_text(page())
