"""Holds what `smeg-cli rules` and `setup` share: both read a file, and check it with or without a mesh."""

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

import click

from smeg.cli.output import print_labelled
from smeg.cli.parameters import mesh_argument, only_mesh
from smeg.cli.program import report
from smeg.cli.settings import CliSettings
from smeg.commands.rules import RulesMistake
from smeg.edges.system.user_files import read_config_text
from smeg.errors import LocalError, suppress_codes
from smeg.util.text_decoding import UNDECODED

NO_MESH = ""
file_argument = click.argument("file", type=click.Path(allow_dash=True))
rebind_option = click.option(
    "--rebind", multiple=True, metavar="NAME",
    help="Give NAME, such as nas or user:ada, to whoever has it now; can be repeated.",
)  # fmt: skip


def optional_mesh_argument[F: Callable[..., Any]](command: F) -> F:
    """Like `mesh_argument`, but MESH defaults to `NO_MESH` where no daemon runs, or that is in no mesh."""
    return mesh_argument(command, _mesh_if_any)


def _mesh_if_any(settings: CliSettings, values: Mapping[str, Any]) -> str:
    with suppress_codes("daemon-not-running", "down", "unknown-mesh", "no-permission"):
        mesh = only_mesh(settings)
        settings.has_one_mesh = True
        return mesh
    return NO_MESH


def read_file(file: str, content: str) -> str:
    """Invalid UTF-8 is replaced: it is harmless in comments, and the parser reports it elsewhere."""
    try:
        return UNDECODED.sub("\N{REPLACEMENT CHARACTER}", read_config_text(file))
    except LocalError as error:
        hint = f"name a file with {content}, or - for standard input"
        raise LocalError(error.problem.code, error.problem.message, hint) from None


def show_diagnostics(file: str, mistakes: Iterable[RulesMistake], warnings: Iterable[RulesMistake]) -> None:
    for rows, label, colour in ((mistakes, "problem", "red"), (warnings, "warning", "yellow")):
        for row in rows:
            print_labelled(label, f"{Path(file).name}:{row['line']}: {row['message']}", colour)


def report_valid(file: str, mesh: str) -> None:
    if mesh == NO_MESH:
        report(
            "done", f"{file} is valid, as far as that shows without a mesh: its machines and subnets are not checked"
        )
    else:
        report("done", f"{file} is valid")
