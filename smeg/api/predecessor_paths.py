"""The API of the predecessor of smegmesh, for programs that were written for it. Responses have the old form.

Errors of these operations are `{"error": "…"}`, as they were there. One request differs: the predecessor joined a mesh
without a token, but smegmesh needs one. It takes the place of the bootstrap address.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Mapping
from typing import Annotated, Any

from fastapi import APIRouter, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.notations import WHOLE, Alias, Label, MeshInPath, Token
from smeg.api.responses import json
from smeg.cli.joining import JOIN_TIMEOUT
from smeg.errors import LocalError, SmegError

Row = Mapping[str, Any]
_SECOND = 1_000_000_000
"""In nanoseconds, the predecessor's unit of the keep-alive interval."""


class OldError(BaseModel):
    error: str


class OldRoute(BaseModel):
    prefix: str
    path: list[str]


class OldStats(BaseModel):
    totalTransmit: int
    totalReceived: int
    keepaliveInterval: int = Field(description="nanoseconds")
    allowedIps: list[str]


class OldNode(BaseModel):
    alias: str
    wgHost: str
    wgEndpoint: str
    endpoint: str = Field(description="Always empty: nodes find each other's gossip by themselves.")
    timestamp: int = Field(description="The last handshake, in seconds since 1970; 0 if there was none.")
    description: str
    publicKey: str
    routes: list[OldRoute]
    services: dict[str, str]
    stats: OldStats


class OldMesh(BaseModel):
    meshid: str
    nodes: dict[str, OldNode] = Field(description="By `wgHost`.")


class OldMade(BaseModel):
    meshid: str
    notes: list[str] | None = Field(None, description="Settings in the request that were not used.")


class OldJoined(BaseModel):
    status: str = Field(examples=["success"])
    notes: list[str] | None = Field(None, description="Settings in the request that were not used.")


OldPort = Annotated[int, Field(ge=1024, lt=65535), WHOLE]


class OldSettings(Body):
    """The settings that the predecessor had for each mesh. Only `alias` and `description` are used. The others are in
    the configuration, for the whole node."""

    port: OldPort | None = Field(None, description="Rejected: set wireguardPort in the configuration.")
    role: str | None = Field(None, description="Not used, nor are the next four fields.", examples=["peer"])
    publicEndpoint: str | None = None
    keepAliveWg: int | None = None
    advertiseRoutes: bool | None = None
    advertiseDefaults: bool | None = None
    alias: Alias | None = Field(None, examples=["web"])
    description: str | None = None

    def notes(self) -> dict[str, list[str]]:
        """Notes about settings that were not used. Empty if there are none."""
        advice = "was not used: set it in the configuration of smeg-node"
        notes = [f"{name} {advice}" for name in _NODE_SETTINGS if getattr(self, name)]
        return {"notes": notes} if notes else {}


class OldCreating(OldSettings):
    name: Label | None = Field(None, description="New here; without it a name is made up.", examples=["paris"])


class OldJoining(OldSettings):
    bootstrap: Token = Field(description="A token, not an address.")
    meshid: str = Field(min_length=1, max_length=128, description="The mesh's id or name.")


_NODE_SETTINGS = "publicEndpoint", "advertiseRoutes", "advertiseDefaults"
_ERRORS: dict[int | str, dict[str, Any]] = {status: {"model": OldError} for status in (400, 404, 409, 502, 503, 504)}
router = APIRouter(responses=_ERRORS)


@router.get("/meshes/", response_model=list[OldMesh], include_in_schema=False)
@router.get("/meshes", response_model=list[OldMesh], name="old_meshes")
def meshes(daemon: DaemonParam) -> Response:
    """All meshes with their nodes."""
    known = daemon.ask("list-meshes").get("meshes") or []
    return json([_mesh(daemon, str(row.get("id", ""))) for row in known])


@router.get("/mesh/{mesh}", response_model=OldMesh, name="old_mesh")
def mesh(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """A mesh with its nodes."""
    return json(_mesh(daemon, mesh))


@router.post("/mesh/create", response_model=OldMade, name="old_create")
def create(daemon: DaemonParam, body: OldCreating) -> Response:
    """Create a mesh."""
    _refuse_port(body.port)
    name = body.name or f"mesh-{secrets.token_hex(4)}"
    mesh_id = str((daemon.ask("new-mesh", {"name": name}).get("mesh") or {}).get("id", ""))
    _set_profile(daemon, mesh_id, body)
    return json({"meshid": mesh_id, **body.notes()})


@router.post("/mesh/join", response_model=OldJoined, name="old_join")
def join(daemon: DaemonParam, body: OldJoining) -> Response:
    """Join a mesh."""
    _refuse_port(body.port)
    if not body.bootstrap.startswith("smeg"):
        raise LocalError("no-token", "joining needs a token: put the token of an invitation into bootstrap")
    joined = daemon.ask("join-mesh", {"token": body.bootstrap}, JOIN_TIMEOUT)
    _set_profile(daemon, str((joined.get("mesh") or {}).get("id", "")), body)
    return json({"status": "success", **body.notes()})


def _set_profile(daemon: Daemon, mesh: str, body: OldSettings) -> None:
    for name in ("alias", "description"):
        if text := getattr(body, name):
            daemon.ask(f"put-{name}", {"mesh": mesh, name: text})


def _refuse_port(port: int | None) -> None:
    if port is not None:
        raise LocalError(
            "port-configured", "set the port of a mesh with wireguardPort in the configuration of smeg-node"
        )


def _mesh(daemon: Daemon, name: str) -> dict[str, Any]:
    answer = daemon.ask("members", {"mesh": name})
    reference = answer.get("mesh") or {}
    routes = daemon.ask("routes", {"mesh": reference.get("id")}).get("routes") or []
    try:
        peers = {row.get("public_key"): row for row in daemon.ask("plan", {"mesh": reference.get("id")})["peers"]}
    except SmegError:
        # The interface is not set up yet.
        peers = {}
    nodes = [_node(row, routes, peers.get(row.get("wireguard")) or {}) for row in answer.get("members") or []]
    return {"meshid": str(reference.get("id", "")), "nodes": {node["wgHost"]: node for node in nodes}}


def _node(row: Row, routes: list[Row], peer: Row) -> dict[str, Any]:
    age = row.get("handshake_age")
    services = {
        str(service.get("name")): f"{service.get('protocol')}/{service.get('port')}"
        for service in row.get("services") or []
    }
    return {
        "alias": str(row.get("alias") or row.get("name") or ""),
        "wgHost": f"{row.get('address')}/128",
        "wgEndpoint": next(iter(row.get("endpoints") or []), ""),
        "endpoint": "",
        "timestamp": int(time.time() - age) if isinstance(age, int | float) else 0,
        "description": str(row.get("description") or ""),
        "publicKey": str(row.get("wireguard") or ""),
        "routes": [
            {"prefix": route.get("prefix"), "path": route.get("path") or []}
            for route in routes
            if route.get("node") == row.get("node") and route.get("node")
        ],
        "services": services,
        "stats": {
            "totalTransmit": row.get("sent") or 0,
            "totalReceived": row.get("received") or 0,
            "keepaliveInterval": int(peer.get("keepalive") or 0) * _SECOND,
            "allowedIps": peer.get("allowed_ips") or [],
        },
    }
