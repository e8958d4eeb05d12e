"""Implements the commands for the daemon's configuration file. `smeg-cli config` generates it, validates it, or
translates it from that of smegd (smegmesh's predecessor), and `smeg-cli reload` applies it."""

import os
from collections.abc import Iterable, Mapping
from pathlib import Path

import click

from smeg.cli.output import show_rows
from smeg.cli.parameters import FileOrText, output_option
from smeg.cli.program import UNHEALTHY, report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client import configuring
from smeg.commands.node import RELOAD, Reloaded
from smeg.config.writing import commented_template
from smeg.edges.known_meshes import known_meshes
from smeg.edges.privilege_obstacles import refuse_exposed_files
from smeg.edges.system.config_source import check_trusted
from smeg.edges.system.daemon_user import belongs_to_daemon, trusted_config_files
from smeg.edges.system.user_files import PUBLIC, new_file, read_config_text
from smeg.errors import LocalError


@click.group()
@shared_options
def config() -> None:
    """Create or check the configuration file of smeg-node."""


@config.command()
@output_option("Write to a new file, not to standard output.")
@with_settings
def init(settings: CliSettings, output: Path | None) -> None:
    """Print a configuration file that explains every setting."""
    text = commented_template(configuring.default_config())
    if output is None:
        settings.show_text("configuration", text)
        return
    with new_file(output, PUBLIC) as write:
        write(text)
    is_default = output.absolute() in trusted_config_files(os.geteuid() == 0)
    advice = ", which smeg-node reads" if is_default else f": start smeg-node with --config {output}"
    show_done(settings, {"file": str(output), "changed": True}, f"created {output}{advice}")


@config.command()
@click.argument("file", type=FileOrText(), required=False)
@with_settings
def check(settings: CliSettings, file: str | None) -> int:
    """Validate a configuration file, and print each error with its line.

    Without FILE, the command checks the file that smeg-node reads. If FILE is -, it reads standard input. A file in the
    format of smegmesh's predecessor is converted: the command prints the new file, explains each change, and exits with
    status 3.
    """
    name = file or str(configuring.default_config_file())
    result = configuring.check_config_text(read_config_text(name), name, known_meshes(settings.control_socket))
    if result["predecessor"]:
        settings.show({"file": name, **result}, lambda _: _show_translation(result))
        return UNHEALTHY
    if name != "-":
        try:
            check_startable(Path(name))
        except LocalError as error:
            result["notes"].append(f"smeg-node refuses to start with this file: {error.problem}")
    settings.show({"file": name, **result}, lambda _: _show_valid(name, result["set"], result["notes"]))
    return 0


def check_startable(file: Path | None = None) -> None:
    """Raise `LocalError` if smeg-node would refuse to start with a configuration file (None: the default one)."""
    path = file or configuring.default_config_file()
    config = configuring.load_config(file)
    if belongs_to_daemon(config.state_dir):
        refuse_exposed_files(config, str(path))  # The daemon's user must be unable to replace files that root uses.
    if config.hooks.any and path.exists():
        check_trusted(path)  # Hooks run programs, so other users must be unable to write the file.


def _show_valid(name: str, non_defaults: Mapping[str, str], notes: Iterable[str]) -> None:
    for key, value in non_defaults.items():
        click.echo("backend: wireguard-go" if (key, value) == ("backend", "userspace") else f"{key}: {value}")
    for note in notes:
        report("note", note)
    report("done", f"{name} is valid" + ("" if non_defaults else ", and uses only defaults"))


def _show_translation(result: configuring.CheckedConfiguration) -> None:
    show_rows(result["keys"], {"LINE": "line", "KEY": "key", "WAS": "value", "NOW": "now", "WHY": "why"})
    click.echo(f"\n# The new configuration:\n{result['configuration']}", nl=False)
    report("hint", "this file is for the predecessor of smegmesh: save the lines above as a new file, and check that")


@click.command()
@with_settings
def reload(settings: CliSettings) -> None:
    """Apply a changed configuration without dropping tunnels.

    The command lists what changed, and which settings need a restart. If the file has an error, nothing changes.
    """
    settings.show(settings.ask(RELOAD({})), _show_reloaded)


def _show_reloaded(result: Reloaded) -> None:
    for warning in result["warnings"]:
        report("warning", warning)
    changed = " ".join(result["changed"])
    restart = " ".join(result["restart"])
    report("done", f"changed: {changed}" if changed else "nothing has changed")
    if restart:
        report("hint", f"run `smeg-cli service restart` to apply {restart}")
