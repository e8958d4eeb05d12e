"""Implements the REST operation that renders the topology of the meshes as a graph."""

from typing import Annotated, Literal

from fastapi import APIRouter, Query, Response

from smeg.api.daemon import DaemonParam
from smeg.api.request_types import Name
from smeg.api.responses import json_response
from smeg.api.schemas import response_model
from smeg.client.graph.run import GraphFields, fetch_graph, graph_fields, render

router = APIRouter()
Format = Literal["json", "dot", "mermaid", "svg", "png"]
_GRAPH_TYPES = {"dot": "text/vnd.graphviz", "mermaid": "text/vnd.mermaid", "svg": "image/svg+xml", "png": "image/png"}
_GRAPH_CONTENT: dict[str, object] = {media_type: {} for media_type in _GRAPH_TYPES.values()}


@router.get("/graph", response_model=response_model(GraphFields), responses={200: {"content": _GRAPH_CONTENT}})
def graph(
    daemon: DaemonParam,
    mesh: Annotated[list[Name], Query(default_factory=list, max_length=64, description="Only these meshes.")],
    format: Annotated[Format, Query(description="SVG and PNG are drawn by Graphviz.")] = "json",
) -> Response:
    """Meshes, members by role and liveness, bridges, routes, exits and services, as nodes and edges."""
    content = fetch_graph(daemon.ask, mesh)
    if format == "json":
        return json_response(graph_fields(content))
    return Response(render(content, format), media_type=_GRAPH_TYPES[format])
