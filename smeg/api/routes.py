"""Operations that show where this node sends packets, and whether they arrive."""

from __future__ import annotations

from typing import Annotated, Literal

from fastapi import APIRouter, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import Answer, MeshName
from smeg.api.notations import (
    WHOLE,
    MeshInPath,
    Name,
    OneMesh,
)
from smeg.api.responses import json
from smeg.cli.connectivity import ping_along
from smeg.cli.graphs import fetch_graph, graph_fields, render
from smeg.cli.settings import only_set

router = APIRouter()
Format = Literal["json", "dot", "mermaid", "svg", "png"]
_GRAPH_TYPES = {"dot": "text/vnd.graphviz", "mermaid": "text/vnd.mermaid", "svg": "image/svg+xml", "png": "image/png"}


class Routes(Answer):
    routes: list[Answer]
    offers: list[Answer]


class Plan(Answer):
    mesh: MeshName
    interface: str
    public_key: str
    peers: list[Answer]
    changes: list[Answer]


class Why(Answer):
    destination: str
    reached: bool
    steps: list[Answer]


class Pinging(Body):
    node: Name = Field(description="A member or an address.", examples=["tokyo"])
    count: Annotated[int, Field(ge=1, le=10), WHOLE] = Field(3, examples=[1])


class Pinged(Why):
    sent: int
    received: int
    least_ms: float | None
    mean_ms: float | None
    most_ms: float | None


class GraphNode(BaseModel):
    key: str
    kind: str
    label: str
    state: str
    marks: list[str]


class Graph(BaseModel):
    nodes: list[GraphNode]
    edges: list[Answer]


@router.get("/routes", response_model=Routes)
def routes(daemon: DaemonParam, mesh: OneMesh = None) -> Response:
    """The routes that members advertise, which of them are used and why; and what this node advertises."""
    return json(daemon.ask("routes", {"mesh": mesh}))


@router.get("/meshes/{mesh}/plan", response_model=Plan)
def plan(
    daemon: DaemonParam,
    mesh: MeshInPath,
    without: Annotated[
        list[Name],
        Query(default_factory=list, max_length=64, description="Only what would change if these nodes died."),
    ],
) -> Response:
    """The configuration of a mesh's interface, and what would change: now, or if some nodes were gone."""
    return json(daemon.ask("plan", {"mesh": mesh, **only_set(without=without)}))


@router.get("/why", response_model=Why)
def why(
    daemon: DaemonParam, destination: Annotated[Name, Query(description="A member or an address.", examples=["tokyo"])]
) -> Response:
    """The hops of a packet to a destination, and the rule that chose each."""
    return json(daemon.ask("why", {"destination": destination}))


@router.post("/pings", response_model=Pinged)
def ping(daemon: DaemonParam, body: Pinging) -> Response:
    """Ping a member or an address through the mesh, and show the path to it."""
    return json(ping_along(daemon.ask("why", {"destination": body.node}), body.count))


@router.get("/graph", response_model=Graph, responses={200: {"content": {kind: {} for kind in _GRAPH_TYPES.values()}}})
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
