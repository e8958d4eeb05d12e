"""Implements the REST operations that check a node: its metrics, host (`doctor`), pings, replication and settings.

"The predecessor" in the OpenAPI text is smegd, the program that smegmesh replaces.
"""

from typing import Annotated, NotRequired, TypedDict

import anyio
from fastapi import APIRouter, Query, Response
from pydantic import Field

from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.devices import Configuration
from smeg.api.operations import operation
from smeg.api.request_types import SECONDS, MeshInPath
from smeg.api.responses import json_response
from smeg.api.schemas import response_model
from smeg.client.configuring import CheckedConfiguration, check_config_text, default_config
from smeg.client.converging import CONVERGE_INTERVAL_SECONDS, STABLE_RESPONSES, ConvergenceCheck
from smeg.client.doctor.run import Checkup, run_checks
from smeg.client.pings import Pinged, ping_destination
from smeg.commands.declaration import Http
from smeg.commands.meshes import CONVERGE, Convergence
from smeg.commands.node import METRICS
from smeg.commands.routes import WHY
from smeg.commands.values import Constraints, NoArguments, NodeRef
from smeg.config.writing import commented_template
from smeg.edges.known_meshes import known_meshes

router = APIRouter()
MAX_WAIT_SECONDS = 60.0
_WaitSeconds = Annotated[float, Field(ge=0, le=MAX_WAIT_SECONDS), SECONDS]


@router.get("/metrics", responses={200: {"content": {"text/plain": {"schema": {"type": "string"}}}}})
def metrics(daemon: DaemonParam) -> Response:
    """The metrics of the daemon, in the text format of Prometheus."""
    return Response(daemon.ask(METRICS({}))["text"], media_type="text/plain")


@operation(router, Http("GET /doctor"))
def doctor(daemon: Daemon, arguments: NoArguments) -> Checkup:
    """Check this host for problems that affect meshes, as far as the user of this service can."""
    return run_checks(daemon.ask, None)


@router.get("/meshes/{mesh}/convergence", response_model=response_model(Convergence))
async def convergence(
    daemon: DaemonParam,
    mesh: MeshInPath,
    wait: Annotated[_WaitSeconds, Query(description="How long to wait until all agree: 5 or 5s.")] = 0.0,
) -> Response:
    """Whether the other members have everything that this node knows of a mesh, including its last change."""
    deadline = anyio.current_time() + max(wait, STABLE_RESPONSES * CONVERGE_INTERVAL_SECONDS)
    check = ConvergenceCheck()
    while True:
        response = await anyio.to_thread.run_sync(daemon.ask, CONVERGE({"mesh": mesh}))
        if check.record_response(response) or not wait:
            return json_response(response)
        if anyio.current_time() >= deadline:
            # The last response alone may agree, and yet miss a very recent change.
            return json_response({**response, "converged": False})
        await anyio.sleep(CONVERGE_INTERVAL_SECONDS)


@operation(router, Http("GET /configuration"))
def configuration(daemon: Daemon, arguments: NoArguments) -> Configuration:
    """A configuration file of smeg-node with every key explained, all of it commented out."""
    return {"configuration": commented_template(default_config())}


class ConfigurationText(TypedDict):
    text: Annotated[str, Constraints(high=32 * 1024, example="name: paris-1\n")]
    """A YAML file."""


@operation(router, Http("POST /configuration/check"))
def check_configuration(daemon: Daemon, arguments: ConfigurationText) -> CheckedConfiguration:
    """The settings in a configuration file, or all its mistakes. A file of the predecessor is translated."""
    return check_config_text(arguments["text"], "text", known_meshes(daemon.socket))


class PingRequest(TypedDict):
    node: NodeRef
    """A member or an address."""
    count: NotRequired[Annotated[int, Constraints(low=1, high=10, example=1)]]
    """Default: three."""


@operation(router, Http("POST /pings"))
def ping(daemon: Daemon, arguments: PingRequest) -> Pinged:
    """Ping a member or an address through the mesh, and show the path to it."""
    return ping_destination(daemon.ask(WHY({"destination": arguments["node"]})), arguments.get("count", 3), daemon.ask)
