"""Lists the commands in the help of a group by purpose, each with its whole first sentence."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Mapping
from typing import ClassVar

import click


class Sections(click.Group):
    """A group whose help lists the commands under the headings in `sections`. click would shorten their
    descriptions."""

    sections: ClassVar[Mapping[str, tuple[str, ...]]] = {}
    """The names of commands by heading. Commands that are missing here are listed last."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        rows = {name: first_sentence(command) for name, command in self.commands.items() if not command.hidden}
        width = max(map(len, rows), default=0)
        for heading, names in self.in_sections(rows):
            with formatter.section(heading):
                # The columns are aligned across all sections.
                formatter.write_dl([(name.ljust(width), rows[name]) for name in names], col_max=width)

    def in_sections(self, names: Iterable[str]) -> list[tuple[str, list[str]]]:
        """The headings that have any of these commands, each with its commands."""
        known = [name for row in self.sections.values() for name in row]
        unlisted = [name for name in names if name not in known]
        headings = {**self.sections, "Other commands" if known else "Commands": unlisted}
        found = [(heading, [name for name in row if name in names]) for heading, row in headings.items()]
        return [(heading, row) for heading, row in found if row]


def first_sentence(command: click.Command) -> str:
    """The first sentence of a command's help."""
    text = " ".join(inspect.cleandoc(command.help or "").partition("\n\n")[0].split())
    return re.split(r"(?<=\.)\s", text, maxsplit=1)[0]
