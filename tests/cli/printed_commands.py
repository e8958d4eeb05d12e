"""Checks that the commands in a message work as printed, also on a node in several meshes."""

import re
import shlex
from typing import Any

import click

from smeg.cli.main import main
from smeg.cli.mesh_in_hints import with_mesh
from smeg.cli.parameters import MESH, MeshArgument

_MESHES: list[Any] = [{"name": name, "id": name} for name in ("paris", "home", "work")]
_CALL = re.compile(r"`(?:sudo )?smeg-cli ([^`&|\n]+)[^`\n]*`")


def broken_commands(output: str) -> list[str]:
    """The commands in `output` that the parser refuses or reads without a mesh, each with the reason."""
    printed = with_mesh(output, main, "paris", lambda: _MESHES)
    return [f"{call}: {reason}" for call in _CALL.findall(printed) if (reason := _refusal(shlex.split(call)))]


def _refusal(words: list[str]) -> str:
    if {"--help", "--help-all", "--version"} & set(words):
        return ""
    command: click.Command = main
    while isinstance(command, click.Group) and words and not words[0].startswith("-"):
        inner = command.get_command(click.Context(command), words[0])
        if inner is None:
            return f"no command {words[0]}"
        command, words = inner, words[1:]
    try:
        context = command.make_context(command.name, list(words))
    except click.MissingParameter as error:
        is_only_named = words in ([], ["paris"])  # As in "the subnets of `smeg-cli share`".
        return "" if is_only_named else error.format_message()
    except click.UsageError as error:
        is_bad_value = type(error) is click.BadParameter
        has_placeholder = any(word.isupper() for word in words)
        return "" if is_bad_value and has_placeholder else error.format_message()
    needs_mesh = any(isinstance(each, MeshArgument) and each.type is MESH for each in command.params)
    return "no MESH" if needs_mesh and context.params["mesh"] is None else ""
