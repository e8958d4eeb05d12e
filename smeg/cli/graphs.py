"""`smeg-cli get-graph`: draws the meshes of this node as a picture, or as text in a graph language."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import click

from smeg.answers.graph import Graph, graph_of
from smeg.answers.graph_text import dot, mermaid
from smeg.cli.parameters import MESH, output_option
from smeg.cli.program import Ask, report, with_settings
from smeg.cli.settings import MACHINES, CliSettings
from smeg.cli.tables import rows_of
from smeg.errors import LocalError

TEXTS = ("dot", "mermaid")
PICTURES = ("svg", "png")
_GRAPHVIZ_TIMEOUT_SECONDS = 300.0
_RADIAL_LAYOUT = ("-Ksfdp", "-Goverlap=prism", "-Gsplines=line")
"""The options of Graphviz for large graphs. 3,000 nodes take five seconds."""
MAX_LAYERED_NODES = 60
"""The most nodes that are drawn in layers. More would form a long strip, so they get `_RADIAL_LAYOUT`."""


@click.command("get-graph")
@click.argument("meshes", type=MESH, metavar="[MESH]...", nargs=-1)
@output_option("Write to a file, not to standard output.")
@partial(with_settings, formats=(*TEXTS, *PICTURES, *MACHINES))
def get_graph(settings: CliSettings, meshes: tuple[str, ...], output: Path | None) -> None:
    """Draw the meshes, their members, routes and services.

    Without --format, the extension of FILE decides: .svg, .png, .dot or .mmd. The default is dot. SVG and PNG need
    Graphviz. JSON and YAML list the nodes and edges.
    """
    kind = settings.format if settings.format in (*TEXTS, *PICTURES) else _format_of(output)
    graph = fetch_graph(settings.ask, meshes)
    if settings.machine_format is not None:
        settings.write(graph_fields(graph))
        return
    data = render(graph, kind)
    if output is None:
        click.echo(data, nl=False)
        return
    try:
        output.write_bytes(data)
    except OSError as error:
        raise LocalError("file-failed", f"cannot write {output}: {error.strerror}", "choose another path") from error
    report("done", f"wrote {len(graph.nodes)} nodes and {len(graph.edges)} edges to {output}")


def _format_of(output: Path | None) -> str:
    suffix = output.suffix.removeprefix(".").lower() if output is not None else ""
    if suffix == "mmd":
        return "mermaid"
    return suffix if suffix in (*TEXTS, *PICTURES) else "dot"


def fetch_graph(ask: Ask, meshes: Sequence[str]) -> Graph:
    """The graph of some meshes, or of all. Raises `SmegError`."""
    members = {}
    references = []
    known = rows_of(ask("list-meshes", {}), "meshes")
    for name in meshes or [str(mesh.get("id", "")) for mesh in known]:
        answer = ask("members", {"mesh": name})
        mesh = answer.get("mesh") or {}
        references.append(mesh)
        members[str(mesh.get("id", ""))] = rows_of(answer, "members")
    names = {mesh.get("name") for mesh in references}
    routes = rows_of(ask("routes", {"mesh": None}), "routes")
    return graph_of(references, members, [row for row in routes if row.get("mesh") in names])


def graph_fields(graph: Graph) -> dict[str, object]:
    """The graph as values for JSON."""
    nodes = [
        {"key": node.key, "kind": node.kind.value, "label": node.label, "state": node.state, "marks": list(node.marks)}
        for node in graph.nodes.values()
    ]
    edges = [
        {"from": edge.start, "to": edge.end, "kind": edge.kind.value, "label": edge.label}
        for edge in graph.edges.values()
    ]
    return {"nodes": nodes, "edges": edges}


def render(graph: Graph, kind: str) -> bytes:
    """The graph in one of `TEXTS` or `PICTURES`. Raises `LocalError`."""
    text = mermaid(graph) if kind == "mermaid" else dot(graph)
    return text.encode() if kind in TEXTS else draw(text, kind, len(graph.nodes))


def draw(text: str, kind: str, nodes: int) -> bytes:
    """Draw DOT text with Graphviz. Raises `LocalError`: `no-graphviz`, `graphviz-failed`."""
    program = shutil.which("dot")
    if program is None:
        hint = "install Graphviz (on Debian: `apt install graphviz`), or use --format dot or mermaid"
        raise LocalError("no-graphviz", f"{kind.upper()} needs Graphviz, which is not installed", hint)
    layout = _RADIAL_LAYOUT if nodes > MAX_LAYERED_NODES else ("-Kdot",)
    command = [program, f"-T{kind}", *layout]
    try:
        done = subprocess.run(
            command, input=text.encode(), capture_output=True, timeout=_GRAPHVIZ_TIMEOUT_SECONDS, check=False
        )
    except subprocess.TimeoutExpired:
        hint = "draw fewer meshes, or write --format dot and draw that with another layout"
        raise LocalError(
            "graphviz-failed", f"Graphviz was not finished after {_GRAPHVIZ_TIMEOUT_SECONDS:g} s", hint
        ) from None
    if done.returncode != 0 or not done.stdout:
        reason = done.stderr.decode(errors="replace").strip()[:500] or f"exit status {done.returncode}"
        raise LocalError("graphviz-failed", f"Graphviz failed: {reason}", "write --format dot and draw that yourself")
    return done.stdout
