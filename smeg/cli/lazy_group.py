"""Provides a click group that imports a command's module only when the command is run, to keep startup fast."""

from collections.abc import Mapping
from importlib import import_module
from typing import ClassVar, NamedTuple

import click

from smeg.cli.sections import SectionedGroup


class CommandEntry(NamedTuple):
    name: str
    module: str
    """The module that defines the command, relative to `smeg.cli`."""
    summary: str
    """The first sentence of the command's help, duplicated here so that `--help` imports no command."""


class LazyGroup(SectionedGroup):
    """A group whose commands are listed in `table`, which a subclass sets. Help and completion import none of them."""

    table: ClassVar[Mapping[str, tuple[CommandEntry, ...]]]
    """The commands under their headings, in the order of `--help`."""
    _by_name: ClassVar[Mapping[str, CommandEntry]]

    def __init_subclass__(cls) -> None:
        cls.sections = {heading: tuple(entry.name for entry in entries) for heading, entries in cls.table.items()}
        cls._by_name = {entry.name: entry for entries in cls.table.values() for entry in entries}

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self._by_name)

    def summary(self, ctx: click.Context, name: str) -> str:
        return self._by_name[name].summary

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if cmd_name not in self._by_name:
            return None
        module = import_module(f"smeg.cli.{self._by_name[cmd_name].module}")
        commands = {each.name: each for each in vars(module).values() if isinstance(each, click.Command)}
        return commands[cmd_name]

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[click.shell_completion.CompletionItem]:
        # Imported late: only tab completion needs it.
        from click.shell_completion import CompletionItem

        # `click.Group.shell_complete` would import every command that it proposes.
        entries = [entry for entry in self._by_name.values() if entry.name.startswith(incomplete)]
        options = click.Command.shell_complete(self, ctx, incomplete)
        return [CompletionItem(entry.name, help=entry.summary) for entry in entries] + options
