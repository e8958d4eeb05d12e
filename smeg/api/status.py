"""Operations on the health of the daemon and its host, and on its configuration."""

from __future__ import annotations

from typing import Annotated, Any

import anyio
from fastapi import APIRouter, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import Answer, Configuration, Mesh, MeshName, NodeName, Problem
from smeg.api.notations import (
    SECONDS,
    MeshInPath,
    OneMesh,
)
from smeg.api.responses import json
from smeg.cli.configuring import checked, default_config
from smeg.cli.connectivity import CONVERGE_INTERVAL_SECONDS, ConvergenceCheck
from smeg.cli.doctor import checkup
from smeg.config.writing import commented
from smeg.edges.serving.known_meshes import known_meshes

router = APIRouter()
MAX_WAIT_SECONDS = 60.0


class Status(Answer):
    version: str
    node: str
    name: str
    healthy: bool
    uptime: float = Field(description="seconds")
    problems: list[Problem]
    notes: list[Problem] = Field(default=[], description="Remarks that do not make it unhealthy.")
    meshes: list[Mesh]


class Checkup(BaseModel):
    healthy: bool
    checks: list[Answer]


class Convergence(Answer):
    mesh: MeshName
    digest: str
    converged: bool
    agreeing: int
    heard: int
    alive: int
    whole: bool
    lacking: list[NodeName]


@router.get("/status", response_model=Status)
def status(daemon: DaemonParam, mesh: OneMesh = None) -> Response:
    """The state of the daemon. It is healthy if there are no problems."""
    return json(daemon.ask("status", {"mesh": mesh}))


@router.get("/metrics", responses={200: {"content": {"text/plain": {"schema": {"type": "string"}}}}})
def metrics(daemon: DaemonParam) -> Response:
    """The metrics of the daemon, in the text format of Prometheus."""
    return Response(str(daemon.ask("metrics").get("text", "")), media_type="text/plain")


@router.get("/doctor", response_model=Checkup)
def doctor(daemon: DaemonParam) -> Response:
    """Check this host for problems that affect meshes, as far as the user of this service can."""
    return json(checkup(daemon.ask, None))


@router.get("/meshes/{mesh}/convergence", response_model=Convergence)
async def convergence(
    daemon: DaemonParam,
    mesh: MeshInPath,
    wait: Annotated[
        float,
        Field(ge=0, le=MAX_WAIT_SECONDS),
        SECONDS,
        Query(description="How long to wait until all agree: 5 or 5s."),
    ] = 0.0,
) -> Response:
    """Whether the other members have everything that this node knows of a mesh, including its last change."""
    deadline = anyio.current_time() + wait
    check = ConvergenceCheck()
    while True:
        answer: dict[str, Any] = await anyio.to_thread.run_sync(daemon.ask, "converge", {"mesh": mesh})
        if check.is_stable(answer) or anyio.current_time() >= deadline:
            return json(answer)
        await anyio.sleep(CONVERGE_INTERVAL_SECONDS)


class ConfigurationText(Body):
    text: str = Field(max_length=32 * 1024, description="A YAML file.", examples=["name: paris-1\n"])


class Checked(Answer):
    predecessor: bool


class Reloaded(Answer):
    changed: list[str]
    restart: list[str] = Field(description="Keys that take effect when smeg-node is restarted.")


@router.get("/configuration", response_model=Configuration)
def configuration() -> Response:
    """A configuration file of smeg-node with every key explained, all of it commented out."""
    return json({"configuration": commented(default_config())})


@router.post("/configuration/check", response_model=Checked)
def check_configuration(daemon: DaemonParam, body: ConfigurationText) -> Response:
    """The settings in a configuration file, or all its mistakes. A file of the predecessor is translated."""
    return json(checked(body.text, "text", known_meshes(daemon.socket)))


@router.post("/reload", response_model=Reloaded)
def reload(daemon: DaemonParam) -> Response:
    """Have the daemon read its configuration file again, without dropping a tunnel."""
    return json(daemon.ask("reload"))
