"""Provides a click group whose help lists the commands under headings, and which suggests commands for a typo."""

import inspect
import re
from collections.abc import Mapping, Sequence
from typing import ClassVar, NoReturn

import click


class SectionedGroup(click.Group):
    """Unlike click's own help, this one does not truncate the summaries of commands."""

    sections: ClassVar[Mapping[str, tuple[str, ...]]] = {}
    """The command names by heading. If empty, all commands are listed under "Commands"."""

    def summary(self, ctx: click.Context, name: str) -> str:
        return first_sentence(self.commands[name])

    def similar_commands(self, ctx: click.Context, word: str) -> list[str]:
        # Imported late: only a mistyped command needs it.
        from difflib import get_close_matches

        return get_close_matches(word, self.list_commands(ctx))

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        word = args[0]
        is_unknown = word not in self.list_commands(ctx) and not word.startswith("-")
        is_completing = ctx.resilient_parsing  # click sets this during shell completion.
        if is_unknown and not is_completing:
            similar = self.similar_commands(ctx, word)
            if similar:
                refuse_command(ctx, word, similar)
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        sections = self.sections or {"Commands": tuple(self.commands)}
        # The columns are aligned across all sections.
        width = max(map(len, self.list_commands(ctx)))
        for heading, names in sections.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), self.summary(ctx, name)) for name in names], col_max=width)


def refuse_command(ctx: click.Context, typed: str, similar: Sequence[str]) -> NoReturn:
    ctx.fail(f"No such command {typed!r}. Did you mean {' or '.join(map(repr, similar))}?")


def first_sentence(command: click.Command) -> str:
    first_paragraph = inspect.cleandoc(command.help or "").partition("\n\n")[0]
    text = " ".join(first_paragraph.split())
    return re.split(r"(?<=\.)\s", text, maxsplit=1)[0]


def subcommands(group: click.Group) -> dict[str, click.Command]:
    """The commands of a group by name. Unlike `group.commands`, this includes commands that are loaded on demand."""
    context = click.Context(group)
    names = group.commands or group.list_commands(context)
    return {name: command for name in names if (command := group.get_command(context, name))}
