"""Parses hooks, the user's commands for when an interface goes up or down, and builds their environment.

A command line is split as a shell would split it, but run without a shell. Nothing in its environment
comes from other members, except the name of the mesh, which is a DNS label.
"""

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from smeg.model.per_mesh_config import entry_for_mesh
from smeg.util.replacing import replace

MAX_COMMANDS = 8
"""The limit for each hook."""
NAME_VARIABLES = ("SMEG_MESH_ID", "SMEG_MESH", "SMEG_NODE")
_QUOTED = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\"""", re.DOTALL)
_SHELL_SYNTAX = re.compile(
    r"""(?<!\S) (?: [0-9&]?>>?(?:&[0-9]|[^\s>]*) | <<?(?=[\s/]|$) | \|\|?(?=\s|$) | &&?(?=\s|$) | ; )  # as a word
    | ;(?=[\s/]|$) | [|&](?=\s|$)  # at the end of a word
    | \$\( | ` | \$\{?SMEG_[A-Z_]+\}?""",
    re.VERBOSE,
)


class Hook(StrEnum):
    PRE_UP = "preUp"
    POST_UP = "postUp"
    PRE_DOWN = "preDown"
    POST_DOWN = "postDown"


@dataclass(frozen=True, slots=True)
class Command:
    words: tuple[str, ...]
    """The first word is the absolute path of the program."""

    def __str__(self) -> str:
        return shlex.join(self.words)


def parse_command(text: str) -> Command:
    """Split a line into words. Raises `ValueError`, which says what is wrong with the line."""
    try:
        words = tuple(shlex.split(text))
    except ValueError as error:
        raise ValueError(f"cannot be split into words: {str(error).lower()}") from None
    if not words or not words[0].startswith("/"):
        raise ValueError(f"begins with {words[0]!r}" if words else "is empty")
    quotes_masked = _QUOTED.sub("x", text)
    if found := _SHELL_SYNTAX.search(quotes_masked):
        advice = "write a list of commands" if found[0] in (";", "&&") else "quote it if it is meant as text"
        raise ValueError(f"holds {found[0]}, which only a shell understands ({advice}, or use /bin/sh -c '…')")
    return Command(words)


@dataclass(frozen=True, slots=True)
class Hooks:
    commands: Mapping[Hook, tuple[Command, ...]] = field(default_factory=dict)
    limit: float = 10.0
    """Seconds that the commands of one hook may take together."""
    variables: Mapping[str, str] = field(default_factory=dict)
    """Environment variables, in addition to those for the hook, the interface and the addresses."""

    def of(self, hook: Hook, interface: str) -> list[Command]:
        commands = self.commands.get(hook, ())
        return [Command(tuple(word.replace("%i", interface) for word in each.words)) for each in commands]

    def environment(self, hook: Hook, interface: str, addresses: Iterable[str]) -> dict[str, str]:
        """All environment variables except `PATH` and `LANG`."""
        of_event = {"SMEG_HOOK": str(hook), "SMEG_INTERFACE": interface, "SMEG_ADDRESSES": " ".join(addresses)}
        return {**self.variables, **of_event}


@dataclass(frozen=True, slots=True)
class HookPolicy:
    general: Hooks = Hooks()
    meshes: Mapping[str, Hooks] = field(default_factory=dict)
    """The hooks of single meshes, by name or id, where they differ from `general`."""

    def of(self, mesh: str, name: str) -> Hooks:
        return entry_for_mesh(self.meshes, mesh, name) or self.general

    def with_variables(self, mesh: str, name: str, node_name: str) -> Hooks:
        """The hooks of the mesh with this id and `name`, with the variables that name the mesh and this node."""
        return replace(self.of(mesh, name), variables=dict(zip(NAME_VARIABLES, (mesh, name, node_name), strict=True)))

    @property
    def any(self) -> bool:
        return any(hooks.commands for hooks in (self.general, *self.meshes.values()))

    @property
    def has_down_commands(self) -> bool:
        all_hooks = (self.general, *self.meshes.values())
        return any(hooks.commands.get(hook) for hooks in all_hooks for hook in (Hook.PRE_DOWN, Hook.POST_DOWN))
