"""Adds MESH to the commands in messages if this node is in several meshes, so that they work as printed.

Messages mark commands with backticks, and write a command's arguments before its options. Other text is never changed.
"""

import re
from collections.abc import Callable, Sequence
from functools import cache
from itertools import takewhile

import click

from smeg.cli.parameters import MESH, MeshArgument, ReplaceableArgument, known_meshes, names_mesh
from smeg.cli.settings import CliSettings
from smeg.commands.meshes import MeshRow

PLACEHOLDER = "MESH"
"""Stands for the mesh in a message that is not about one mesh."""
_IN_BACKTICKS = re.compile(r"`[^`\n]+`")
_WORDS_OF_CALL = re.compile(r"(?<=smeg-cli )[^`&|]*[^`&| ]")
_NEED_MESH_OPTION = ("add", "upgrade", "web")
"""The commands that need --mesh in several meshes. The others with this option do without it."""


def with_mesh_in_text(text: str, mesh: str | None = None) -> str:
    """`text` with `mesh` in each command that needs it. The default is the mesh of the running command."""
    context = click.get_current_context()
    settings = context.ensure_object(CliSettings)
    program = context.find_root().command
    return with_mesh(text, program, mesh or settings.mesh or PLACEHOLDER, cache(lambda: known_meshes(context)))


def with_mesh(text: str, program: click.Command, mesh: str, list_meshes: Callable[[], Sequence[MeshRow]]) -> str:
    """`list_meshes` asks the daemon, so it is called only for a command that seems to lack its mesh."""

    def complete(call: re.Match[str]) -> str:
        command, path, rest = _split(program, call[0].split(" "))
        if not _lacks_mesh(command, path, rest, mesh) or len(list_meshes()) < 2:
            return call[0]
        if rest and any(names_mesh(rest[0], each) for each in list_meshes()):
            return call[0]
        # The word that was typed as MESH may be something else, even a secret.
        is_mesh = any(each["name"].startswith(mesh) or each["id"].startswith(mesh) for each in list_meshes())
        option = ["--mesh"] if path[0] in _NEED_MESH_OPTION else []
        return " ".join([*path, *option, mesh if is_mesh else PLACEHOLDER, *_with_placeholders(command, rest)])

    return _IN_BACKTICKS.sub(lambda code: _WORDS_OF_CALL.sub(complete, code[0]), text)


def _split(command: click.Command, words: list[str]) -> tuple[click.Command, list[str], list[str]]:
    """The subcommand that `words` call, the words that name it, and the remaining words."""
    depth = 0
    while isinstance(command, click.Group) and depth < len(words):
        inner = command.get_command(click.Context(command), words[depth])
        if inner is None:
            break
        command, depth = inner, depth + 1
    return command, words[:depth], words[depth:]


def _lacks_mesh(command: click.Command, path: list[str], rest: list[str], mesh: str) -> bool:
    if "--help" in rest or "--mesh" in rest:
        return False
    if " ".join(path) in _NEED_MESH_OPTION:
        return True

    arguments = [each for each in command.params if isinstance(each, click.Argument)]
    takes_mesh = any(isinstance(each, MeshArgument) and each.type is MESH for each in arguments)
    given = _before_options(rest)
    has_mesh = len(given) >= len(arguments) or given[:1] in ([mesh], [PLACEHOLDER])
    return takes_mesh and not has_mesh


def _with_placeholders(command: click.Command, rest: list[str]) -> list[str]:
    """`rest` with the name of each required argument that it lacks. Otherwise the mesh would be read as one of them."""
    options = {str(each.name) for each in command.params if set(each.opts) & set(rest)}
    required = []
    for each in command.params:
        is_replaced = isinstance(each, ReplaceableArgument) and each.is_replaced(options)
        if isinstance(each, click.Argument) and each.required and not is_replaced:
            required.append(each.human_readable_name)
    given = _before_options(rest)
    return [*given, *required[len(given) :], *rest[len(given) :]]


def _before_options(words: list[str]) -> list[str]:
    return list(takewhile(lambda word: not word.startswith("-"), words))
