"""Implements `smeg-cli inventory` and `targets`, which export a mesh's members for Ansible and for Prometheus."""

from functools import partial
from pathlib import Path

import click
import orjson

from smeg.cli.parameters import mesh_argument, output_option
from smeg.cli.program import with_settings
from smeg.cli.settings import MACHINE_FORMATS, CliSettings, serialise
from smeg.client import inventories
from smeg.edges.disk.files import write_file
from smeg.edges.system.user_files import PUBLIC


@click.command()
@mesh_argument
@click.option("--list", "as_script", is_flag=True, help="Print JSON, as Ansible expects it from an inventory script.")
@partial(with_settings, formats=MACHINE_FORMATS)
def inventory(settings: CliSettings, mesh: str, as_script: bool) -> None:
    """Print the members of MESH as an inventory for Ansible.

    Each tag is a group, such as tag_web. Offline members are included; the group state_alive has only those that are
    online. The output is an inventory file in YAML, unless you give --list.
    """
    hosts = inventories.inventory(settings.ask, mesh)
    if as_script:
        click.echo(serialise(hosts, "json"), nl=False)
    else:
        click.echo(serialise(inventories.as_inventory_file(hosts), settings.machine_format or "yaml"), nl=False)


@click.command()
@mesh_argument
@click.option("--port", type=click.IntRange(1, 65535), metavar="PORT", help="The port to scrape on every member.")
@click.option("--service", metavar="NAME", help="Scrape the members with this DNS-SD record, at its port.")
@click.option("--tag", "tags", metavar="TAG", multiple=True, help="Only members with this tag; can be repeated.")
@output_option("Replace this file atomically, for Prometheus's file_sd.")
@partial(with_settings, formats=MACHINE_FORMATS)
def targets(
    settings: CliSettings, mesh: str, port: int | None, service: str | None, tags: tuple[str, ...], output: Path | None
) -> None:
    """Print the members of MESH as targets for Prometheus.

    Give --port or --service. Offline members are included, so that Prometheus reports them as down.
    """
    if (port is None) == (service is None):
        raise click.UsageError("give either --port or --service")
    groups = inventories.targets(settings.ask, mesh, port, service, tags)
    if output is None:
        settings.write(groups)
    elif output.exists() and not output.is_file():
        raise click.UsageError(f"--output needs a regular file, and {output} is not one")
    else:
        # JSON is also YAML, so the file may have either extension.
        write_file(output.resolve(), orjson.dumps(groups, option=orjson.OPT_INDENT_2) + b"\n", PUBLIC)
