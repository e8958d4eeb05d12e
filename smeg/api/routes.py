"""Implements the REST operations that ping a member, and that render the topology of the meshes as a graph."""

from __future__ import annotations

from typing import Annotated, Literal, NotRequired, TypedDict

from fastapi import APIRouter, Query, Response

from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.operations import operation
from smeg.api.request_types import Name
from smeg.api.responses import json
from smeg.api.schemas import response_model
from smeg.commands.declaration import Http
from smeg.commands.routes import WHY
from smeg.commands.values import Constraints, NodeRef
from smeg.steps.graphs import GraphFields, fetch_graph, graph_fields, render
from smeg.steps.pings import Pinged, ping_destination

router = APIRouter()
Format = Literal["json", "dot", "mermaid", "svg", "png"]
_GRAPH_TYPES = {"dot": "text/vnd.graphviz", "mermaid": "text/vnd.mermaid", "svg": "image/svg+xml", "png": "image/png"}
_GRAPH_CONTENT: dict[str, object] = {media_type: {} for media_type in _GRAPH_TYPES.values()}


class PingRequest(TypedDict):
    node: NodeRef
    """A member or an address."""
    count: NotRequired[Annotated[int, Constraints(low=1, high=10, example=1)]]
    """Default: three."""


@operation(router, Http("POST /pings"))
def ping(daemon: Daemon, arguments: PingRequest) -> Pinged:
    """Ping a member or an address through the mesh, and show the path to it."""
    return ping_destination(daemon.ask(WHY({"destination": arguments["node"]})), arguments.get("count", 3), daemon.ask)


@router.get("/graph", response_model=response_model(GraphFields), responses={200: {"content": _GRAPH_CONTENT}})
def graph(
    daemon: DaemonParam,
    mesh: Annotated[list[Name], Query(default_factory=list, max_length=64, description="Only these meshes.")],
    format: Annotated[Format, Query(description="SVG and PNG are drawn by Graphviz.")] = "json",
) -> Response:
    """Meshes, members by role and liveness, bridges, routes, exits and services, as nodes and edges."""
    content = fetch_graph(daemon.ask, mesh)
    if format == "json":
        return json(graph_fields(content))
    return Response(render(content, format), media_type=_GRAPH_TYPES[format])
