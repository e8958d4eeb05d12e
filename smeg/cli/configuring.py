"""`smeg-cli config`: creates or checks a configuration file. Other commands read that file with `configured`."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterable, Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

import click

from smeg.cli.files import PUBLIC, new_file, read_text
from smeg.cli.parameters import output_option
from smeg.cli.program import UNHEALTHY, report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings, default_socket
from smeg.cli.tables import show_rows
from smeg.config.configuration import Config, defaults, parse
from smeg.config.keys import KEYS
from smeg.config.predecessor import is_predecessor_file, translate
from smeg.config.remarks import remarks
from smeg.config.writing import commented, value_text
from smeg.dns_labels import readable
from smeg.edges.serving.known_meshes import known_meshes
from smeg.edges.system.hook_run import check_trusted
from smeg.errors import LocalError
from smeg.folders import config_files


@click.group()
@shared_options
def config() -> None:
    """Create or check the configuration file of smeg-node."""


@config.command()
@output_option("Write to a new file, not to standard output.")
@with_settings
def init(settings: CliSettings, output: Path | None) -> None:
    """Print a configuration file that explains every setting."""
    text = commented(default_config())
    if output is None:
        settings.show_text("configuration", text)
        return
    with new_file(output, PUBLIC) as write:
        write(text)
    show_done(settings, {"file": str(output)}, _created_message(output))


def _created_message(output: Path) -> str:
    return (
        f"created {output}, which smeg-node reads"
        if output.absolute() in config_files(os.geteuid() == 0, os.environ)
        else f"created {output}: start smeg-node with --config {output}"
    )


@config.command()
@click.argument("file", required=False)
@with_settings
def check(settings: CliSettings, file: str | None) -> int:
    """Check FILE for mistakes, and name the line of each.

    Without FILE it checks the file that smeg-node reads; with -, standard input. A file of the predecessor of smegmesh
    is translated: the command prints the new file and what became of each key, and exits with status 3.
    """
    name = file or str(default_config_file())
    result = {"file": name, **checked(read_text(name), name, known_meshes(settings.socket or default_socket()))}
    if result["predecessor"]:
        settings.show(result, _show_translation)
        return UNHEALTHY
    if name != "-":
        result["notes"] += _permission_notes(Path(name))
    settings.show(result, lambda _: _show_valid(name, result["set"], result["notes"]))
    return 0


def _permission_notes(file: Path) -> list[str]:
    """A note if the file has hooks, and smeg-node would refuse it because of its owner or mode."""
    try:
        check_startable(file)
    except LocalError as error:
        return [f"smeg-node refuses to start with this file: {error.problem}"]
    return []


def check_startable(file: Path | None = None) -> None:
    """Check that smeg-node can start with a configuration file, by default the usual one. Raises `LocalError`."""
    if configured(file).hooks.any:
        check_trusted(file or default_config_file())


def checked(text: str, name: str, meshes: Mapping[str, str] | None = None) -> dict[str, Any]:
    """The settings in a configuration, or the translation of each key if it is for the predecessor. Raises
    `LocalError`.

    `meshes` are the names of this node's meshes by id, if they are known.
    """
    try:
        changed = _changed_settings(parse(text, name, default_config()))
        return {"predecessor": False, "set": changed, "notes": remarks(text, name, meshes)}
    except LocalError:
        if not is_predecessor_file(text):
            raise
    translation = translate(text)
    return {"predecessor": True, "keys": [asdict(row) for row in translation.keys], "configuration": translation.text}


def default_config_file() -> Path:
    """The configuration file of this user's smeg-node, or root's if only that exists."""
    own = config_files(os.geteuid() == 0, os.environ)
    return next(filter(os.path.exists, (*own, *config_files(True, {}))), own[0])


def configured(file: Path | None) -> Config:
    """The configuration in a file. By default this is the usual file, or the defaults if it does not exist. Raises
    `LocalError`."""
    path = file or default_config_file()
    if file is None and not os.path.exists(path):
        return default_config()
    return parse(read_text(str(path)), str(path), default_config())


def default_config() -> Config:
    """The default configuration on this host."""
    return defaults(socket.gethostname(), os.geteuid() == 0, os.environ)


def _changed_settings(parsed: Config) -> dict[str, str]:
    """The settings that differ from the defaults."""
    base = default_config()
    keys = [key for key in KEYS if getattr(parsed, key.field) != getattr(base, key.field)]
    changed = {key.name: readable(value_text(getattr(parsed, key.field))) for key in keys}
    if parsed.meshes:
        names = ", ".join(value_text(readable(mesh)) for mesh in parsed.meshes)
        changed["meshes"] = f"[{names}]"
    return changed


def _show_valid(name: str, changed: Mapping[str, str], notes: Iterable[str]) -> None:
    for key, value in changed.items():
        click.echo(f"{key}: {value}")
    for note in notes:
        report("note", note)
    report("done", f"{name} is valid" + ("" if changed else ", and changes no default"))


def _show_translation(result: Mapping[str, Any]) -> None:
    show_rows(result["keys"], {"LINE": "line", "KEY": "key", "WAS": "value", "NOW": "now", "WHY": "why"})
    click.echo(f"\n# The new configuration:\n{result['configuration']}", nl=False)
    report("hint", "this file is for the predecessor of smegmesh: save the lines above as a new file, and check that")
