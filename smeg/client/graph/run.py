"""Fetches the topology of this node's meshes from the daemon, and renders it as text or with Graphviz."""

import shutil
import subprocess
from collections.abc import Sequence
from typing import TypedDict

from smeg.client.graph.formats import to_dot, to_mermaid
from smeg.client.graph.topology import Graph, graph_of
from smeg.commands.declaration import Ask
from smeg.commands.members import MEMBERS
from smeg.commands.meshes import LIST_MESHES
from smeg.commands.routes import ROUTES
from smeg.commands.shares import SHARES
from smeg.edges.system.install_hints import install_hint
from smeg.errors import LocalError

TEXT_FORMATS = ("dot", "mermaid")
IMAGE_FORMATS = ("svg", "png")
_GRAPHVIZ_TIMEOUT_SECONDS = 300.0
_FORCE_LAYOUT = ("-Ksfdp", "-Goverlap=prism", "-Gsplines=line")
"""The options of Graphviz for large graphs. 3,000 nodes take five seconds."""
MAX_LAYERED_NODES = 60
"""The largest graph that gets Graphviz's layered layout, which would turn more nodes into a long strip."""

GraphEdge = TypedDict("GraphEdge", {"from": str, "to": str, "kind": str, "label": str})


class GraphNode(TypedDict):
    key: str
    kind: str
    label: str
    state: str
    marks: list[str]  # For a member: some of `self`, `leader`, `bridge` and `exit`.


class GraphFields(TypedDict):
    nodes: list[GraphNode]
    edges: list[GraphEdge]


def fetch_graph(ask: Ask, meshes: Sequence[str]) -> Graph:
    """The graph of some meshes, or of all. Raises `SmegError`."""
    all_ids = [mesh["id"] for mesh in ask(LIST_MESHES({}))["meshes"]]
    member_lists = [ask(MEMBERS({"mesh": name})) for name in meshes or all_ids]
    selected = [each["mesh"] for each in member_lists]
    members = {each["mesh"]["id"]: each["members"] for each in member_lists}
    devices = [device for each in member_lists for device in each["statics"]]
    names = {mesh["name"] for mesh in selected}
    routes = [row for row in ask(ROUTES({"mesh": None}))["routes"] if row["mesh"] in names]
    services = [row for row in ask(SHARES({}))["service_addresses"] if row["mesh"] in names]
    return graph_of(selected, members, routes, devices, services)


def graph_fields(graph: Graph) -> GraphFields:
    nodes: list[GraphNode] = [
        {"key": node.key, "kind": node.kind.value, "label": node.label, "state": node.state, "marks": list(node.marks)}
        for node in graph.nodes.values()
    ]
    edges: list[GraphEdge] = [
        {"from": edge.start, "to": edge.end, "kind": edge.kind.value, "label": edge.label}
        for edge in graph.edges.values()
    ]
    return {"nodes": nodes, "edges": edges}


def render(graph: Graph, output_format: str) -> bytes:
    """The graph in one of `TEXT_FORMATS` or `IMAGE_FORMATS`. Raises `LocalError`."""
    text = to_mermaid(graph) if output_format == "mermaid" else to_dot(graph)
    return text.encode() if output_format in TEXT_FORMATS else draw(text, output_format, len(graph.nodes))


def draw(text: str, image_format: str, node_count: int) -> bytes:
    """Draw DOT text with Graphviz. Raises `LocalError`: `no-graphviz`, `graphviz-failed`."""
    program = shutil.which("dot")
    if program is None:
        hint = f"to install Graphviz, {install_hint('graphviz')}; or use --format dot or mermaid"
        raise LocalError("no-graphviz", f"{image_format.upper()} needs Graphviz, which is not installed", hint)
    layout = _FORCE_LAYOUT if node_count > MAX_LAYERED_NODES else ("-Kdot",)
    command = [program, f"-T{image_format}", *layout]
    try:
        process = subprocess.run(
            command, input=text.encode(), capture_output=True, timeout=_GRAPHVIZ_TIMEOUT_SECONDS, check=False
        )
    except subprocess.TimeoutExpired:
        hint = "draw fewer meshes, or write --format dot and draw that with another layout"
        raise LocalError("graphviz-failed", f"Graphviz timed out after {_GRAPHVIZ_TIMEOUT_SECONDS:g} s", hint) from None
    if process.returncode != 0 or not process.stdout:
        reason = process.stderr.decode(errors="replace").strip()[:500] or f"exit status {process.returncode}"
        raise LocalError("graphviz-failed", f"Graphviz failed: {reason}", "write --format dot and draw that yourself")
    return process.stdout
