"""Operations that only read. No GET request changes anything."""

from __future__ import annotations

from typing import Annotated, Any, Literal

import anyio
from fastapi import APIRouter, Path, Query, Response
from pydantic import BaseModel, Field

from smeg.api import bodies
from smeg.api import models as m
from smeg.api.daemon import DaemonParam
from smeg.api.notations import SECONDS, Name
from smeg.api.query import evaluate
from smeg.api.responses import json
from smeg.cli.configuring import checked, default_config
from smeg.cli.connectivity import CONVERGE_INTERVAL, ConvergenceCheck
from smeg.cli.doctor import checkup
from smeg.cli.graphs import fetch_graph, graph_fields, render
from smeg.cli.losses import losses_of
from smeg.cli.queries import MAX_EXPRESSION
from smeg.config.writing import commented
from smeg.device.wg_quick import wg_quick
from smeg.edges.serving.known_meshes import known_meshes

router = APIRouter()

Mesh = Annotated[
    Name, Path(description="The mesh: its name, its id or a unique beginning of the id.", examples=["paris"])
]
OneMesh = Annotated[Name | None, Query(alias="mesh", description="Only this mesh.", examples=["paris"])]
MAX_WAIT = 60.0
"""seconds."""
Format = Literal["json", "dot", "mermaid", "svg", "png"]
_GRAPH_TYPES = {"dot": "text/vnd.graphviz", "mermaid": "text/vnd.mermaid", "svg": "image/svg+xml", "png": "image/png"}


class Applied(BaseModel):
    applied: list[m.NodeName] = Field(description="Members without a tunnel to the evicted node.")
    waiting: list[m.NodeName]
    unreached: list[m.NodeName]
    unknown: list[m.NodeName] = Field(description="Members whose release cannot report this.")


@router.get("/status", response_model=m.Status)
def status(daemon: DaemonParam, mesh: OneMesh = None) -> Response:
    """The state of the daemon. It is healthy if there are no problems."""
    return json(daemon.ask("status", {"mesh": mesh}))


@router.get("/meshes", response_model=m.Meshes)
def list_meshes(daemon: DaemonParam) -> Response:
    """The meshes of this node."""
    return json(daemon.ask("list-meshes"))


@router.get("/metrics", responses={200: {"content": {"text/plain": {"schema": {"type": "string"}}}}})
def metrics(daemon: DaemonParam) -> Response:
    """The metrics of the daemon, in the text format of Prometheus."""
    return Response(str(daemon.ask("metrics").get("text", "")), media_type="text/plain")


@router.get("/meshes/{mesh}/members", response_model=m.Members)
def members(
    daemon: DaemonParam,
    mesh: Mesh,
    state: Annotated[
        list[m.State], Query(default_factory=list, max_length=4, description="Only members in these states.")
    ],
) -> Response:
    """The members of a mesh, and their states as this node sees them."""
    return json(daemon.ask("members", {"mesh": mesh, **({"state": list(state)} if state else {})}))


@router.get("/meshes/{mesh}/query", response_model=m.Found)
def query(
    daemon: DaemonParam,
    mesh: Mesh,
    expression: Annotated[
        str, Query(min_length=1, max_length=MAX_EXPRESSION, description="JMESPath.", examples=["[?leader].name"])
    ],
) -> Response:
    """Evaluate a JMESPath expression over the members."""
    return json({"found": evaluate(expression, daemon.ask("members", {"mesh": mesh}).get("members") or [])})


@router.get("/meshes/{mesh}/plan", response_model=m.Plan)
def plan(
    daemon: DaemonParam,
    mesh: Mesh,
    without: Annotated[
        list[Name],
        Query(default_factory=list, max_length=64, description="Only what would change if these nodes died."),
    ],
) -> Response:
    """The configuration of a mesh's interface, and what would change: now, or if some nodes were gone."""
    return json(daemon.ask("plan", {"mesh": mesh, **({"without": list(without)} if without else {})}))


@router.get("/meshes/{mesh}/evictions", response_model=Applied)
def evicted(
    daemon: DaemonParam,
    mesh: Mesh,
    wireguard: Annotated[str, Query(max_length=64, description="One of the `tunnels` in the answer to an eviction.")],
) -> Response:
    """The members that have removed their tunnel to an evicted node. Poll this until `waiting` is empty."""
    return json(daemon.ask("evicted", {"mesh": mesh, "wireguard": wireguard}))


@router.get("/meshes/{mesh}/losses", response_model=m.Losses)
def losses(
    daemon: DaemonParam,
    mesh: Mesh,
    node: Annotated[Name | None, Query(description="The member to evict. Default: this node, if it leaves.")] = None,
) -> Response:
    """Whether a mesh would lose its last admin or its root key with a member. Check this before you evict or leave."""
    return json({"losses": losses_of(daemon.ask, mesh, node)})


@router.get("/meshes/{mesh}/convergence", response_model=m.Convergence)
async def convergence(
    daemon: DaemonParam,
    mesh: Mesh,
    wait: Annotated[
        float, Field(ge=0, le=MAX_WAIT), SECONDS, Query(description="How long to wait until all agree: 5 or 5s.")
    ] = 0.0,
) -> Response:
    """Whether the other members have everything that this node knows of a mesh, including its last change."""
    deadline, check = anyio.current_time() + wait, ConvergenceCheck()
    while True:
        answer: dict[str, Any] = await anyio.to_thread.run_sync(daemon.ask, "converge", {"mesh": mesh})
        if check.is_stable(answer) or anyio.current_time() >= deadline:
            return json(answer)
        await anyio.sleep(CONVERGE_INTERVAL)


@router.get("/meshes/{mesh}/wg-quick", response_model=m.Configuration)
def export(daemon: DaemonParam, mesh: Mesh) -> Response:
    """The present configuration of the interface as a file for wg-quick, without the private key."""
    return json({"configuration": wg_quick(daemon.ask("plan", {"mesh": mesh}), None)})


@router.get("/routes", response_model=m.Routes)
def routes(daemon: DaemonParam, mesh: OneMesh = None) -> Response:
    """The routes that members advertise, which of them are used and why; and what this node advertises."""
    return json(daemon.ask("routes", {"mesh": mesh}))


@router.get("/why", response_model=m.Why)
def why(
    daemon: DaemonParam, destination: Annotated[Name, Query(description="A member or an address.", examples=["tokyo"])]
) -> Response:
    """The hops of a packet to a destination, and the rule that chose each."""
    return json(daemon.ask("why", {"destination": destination}))


@router.get("/doctor", response_model=m.Checkup)
def doctor(daemon: DaemonParam) -> Response:
    """Check this host for problems that affect meshes, as far as the user of this service can."""
    return json(checkup(daemon.ask, None))


@router.get(
    "/graph", response_model=m.Graph, responses={200: {"content": {kind: {} for kind in _GRAPH_TYPES.values()}}}
)
def graph(
    daemon: DaemonParam,
    mesh: Annotated[list[Name], Query(default_factory=list, max_length=64, description="Only these meshes.")],
    format: Annotated[Format, Query(description="SVG and PNG are drawn by Graphviz.")] = "json",
) -> Response:
    """Meshes, members by role and liveness, bridges, routes, exits and services, as nodes and edges."""
    found = fetch_graph(daemon.ask, tuple(mesh))
    if format == "json":
        return json(graph_fields(found))
    return Response(render(found, format), media_type=_GRAPH_TYPES[format])


@router.get("/configuration", response_model=m.Configuration)
def configuration() -> Response:
    """A configuration file of smeg-node with every key explained, all of it commented out."""
    return json({"configuration": commented(default_config())})


@router.post("/configuration/check", response_model=m.Checked)
def check_configuration(daemon: DaemonParam, body: bodies.ConfigurationText) -> Response:
    """The settings in a configuration file, or all its mistakes. A file of the predecessor is translated."""
    return json(checked(body.text, "text", known_meshes(daemon.socket)))
