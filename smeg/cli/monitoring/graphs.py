"""Implements `smeg-cli get-graph`, which renders this node's meshes as an image, or as DOT or Mermaid text."""

from functools import partial
from pathlib import Path

import click

from smeg.cli.parameters import MESH, output_option
from smeg.cli.program import report, with_settings
from smeg.cli.settings import MACHINE_FORMATS, CliSettings, serialise
from smeg.client.graph.run import IMAGE_FORMATS, TEXT_FORMATS, fetch_graph, graph_fields, render
from smeg.errors import LocalError

_GRAPH_FORMATS = (*TEXT_FORMATS, *IMAGE_FORMATS)


@click.command("get-graph")
@click.argument("meshes", type=MESH, metavar="[MESH]...", nargs=-1)
@output_option("Write to a file, not to standard output.")
@partial(with_settings, formats=(*_GRAPH_FORMATS, *MACHINE_FORMATS))
def get_graph(settings: CliSettings, meshes: tuple[str, ...], output: Path | None) -> None:
    """Draw the meshes, their members, routes and DNS-SD records.

    Without --format, the extension of FILE decides: .svg, .png, .dot or .mmd. The default is dot. SVG and PNG need
    Graphviz. JSON and YAML list the nodes and edges.
    """
    output_format = settings.format if settings.format in _GRAPH_FORMATS else _format_by_extension(output)
    graph = fetch_graph(settings.ask, meshes)
    if settings.machine_format is not None:
        data = serialise(graph_fields(graph), settings.machine_format)
    else:
        data = render(graph, output_format)
    if output is None:
        click.echo(data, nl=False)
        return
    try:
        output.write_bytes(data)
    except OSError as error:
        raise LocalError("file-failed", f"cannot write {output}: {error.strerror}", "choose another path") from error
    report("done", f"wrote {len(graph.nodes)} nodes and {len(graph.edges)} edges to {output}")


def _format_by_extension(output: Path | None) -> str:
    suffix = output.suffix.removeprefix(".").lower() if output is not None else ""
    if suffix == "mmd":
        return "mermaid"
    return suffix if suffix in _GRAPH_FORMATS else "dot"
