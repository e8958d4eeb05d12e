"""Serves `/api/v1`, the REST API of smegd (the program that smegmesh replaces), for clients that were written for it.

Responses and errors keep their old form, but joining now needs a token, which is sent in the field `bootstrap`. The
model names are released: `OldCreating` and `OldJoining` are requests, and `OldMade` and `OldJoined` their responses.
"""

import secrets
import time
from typing import Annotated, Any

from fastapi import APIRouter, Response
from pydantic import BaseModel, Field

from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.request_types import INTEGER, Alias, Label, MeshInPath, Token
from smeg.api.responses import json_response
from smeg.api.schemas import Body
from smeg.commands.members import MEMBERS, MemberRow
from smeg.commands.meshes import JOIN_MESH, LIST_MESHES, NEW_MESH
from smeg.commands.profile import PUT_ALIAS, PUT_DESCRIPTION
from smeg.commands.routes import PLAN, ROUTES, PeerRow, RouteRow
from smeg.errors import LocalError, SmegError

_NANOSECONDS_PER_SECOND = 1_000_000_000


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


OldPort = Annotated[int, Field(ge=1024, lt=65535), INTEGER]


class OldSettings(Body):
    """The settings that smegd had for each mesh. Only `alias` and `description` are used. The others are in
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
        """The response field `notes`, which lists the ignored settings. An empty dict if there are none."""
        advice = "was not used: set it in the configuration of smeg-node"
        notes = [f"{name} {advice}" for name in _NODE_SETTINGS if getattr(self, name)]
        return {"notes": notes} if notes else {}


class OldCreating(OldSettings):
    name: Label | None = Field(None, description="New here; without it a name is made up.", examples=["paris"])


class OldJoining(OldSettings):
    bootstrap: Token = Field(description="A token, not an address.")
    meshid: str = Field(min_length=1, max_length=128, description="Not used: the token determines the mesh.")


_NODE_SETTINGS = "role", "publicEndpoint", "keepAliveWg", "advertiseRoutes", "advertiseDefaults"
_ERRORS: dict[int | str, dict[str, Any]] = {status: {"model": OldError} for status in (400, 404, 409, 502, 503, 504)}
router = APIRouter(responses=_ERRORS)


@router.get("/meshes", response_model=list[OldMesh], name="old_meshes")
def meshes(daemon: DaemonParam) -> Response:
    """All meshes with their nodes."""
    return json_response([_old_mesh(daemon, row["id"]) for row in daemon.ask(LIST_MESHES({}))["meshes"]])


@router.get("/mesh/{mesh}", response_model=OldMesh, name="old_mesh")
def mesh(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """A mesh with its nodes."""
    return json_response(_old_mesh(daemon, mesh))


@router.post("/mesh/create", response_model=OldMade, name="old_create")
def create(daemon: DaemonParam, body: OldCreating) -> Response:
    """Create a mesh."""
    _refuse_port(body.port)
    name = body.name or f"mesh-{secrets.token_hex(4)}"
    mesh_id = daemon.ask(NEW_MESH({"name": name}))["mesh"]["id"]
    _set_profile(daemon, mesh_id, body)
    return json_response({"meshid": mesh_id, **body.notes()})


@router.post("/mesh/join", response_model=OldJoined, name="old_join")
def join(daemon: DaemonParam, body: OldJoining) -> Response:
    """Join a mesh."""
    _refuse_port(body.port)
    if not body.bootstrap.startswith("smeg"):
        raise LocalError("no-token", "joining needs a token: put the token of an invitation into bootstrap")
    joined = daemon.ask(JOIN_MESH({"token": body.bootstrap}))
    _set_profile(daemon, joined["mesh"]["id"], body)
    return json_response({"status": "success", **body.notes()})


def _set_profile(daemon: Daemon, mesh: str, body: OldSettings) -> None:
    if body.alias:
        daemon.ask(PUT_ALIAS({"mesh": mesh, "alias": body.alias}))
    if body.description:
        daemon.ask(PUT_DESCRIPTION({"mesh": mesh, "description": body.description}))


def _refuse_port(port: int | None) -> None:
    if port is not None:
        message = "set the port of a mesh with wireguardPort in the configuration of smeg-node"
        raise LocalError("port-configured", message)


def _old_mesh(daemon: Daemon, name: str) -> dict[str, Any]:
    member_list = daemon.ask(MEMBERS({"mesh": name}))
    mesh_id = member_list["mesh"]["id"]
    routes = daemon.ask(ROUTES({"mesh": mesh_id}))["routes"]
    try:
        peers = {row["public_key"]: row for row in daemon.ask(PLAN({"mesh": mesh_id}))["peers"]}
    except SmegError:  # The interface is not set up yet.
        peers = {}
    nodes = [_old_node(row, routes, peers.get(row["wireguard"])) for row in member_list["members"]]
    return {"meshid": mesh_id, "nodes": {node["wgHost"]: node for node in nodes}}


def _old_node(row: MemberRow, routes: list[RouteRow], peer: PeerRow | None) -> dict[str, Any]:
    age = row["handshake_age"]
    own_routes = (route for route in routes if route["node"] == row["node"])
    return {
        "alias": row["alias"] or row["name"],
        "wgHost": f"{row['address']}/128",
        "wgEndpoint": next(iter(row["endpoints"]), ""),
        "endpoint": "",
        "timestamp": 0 if age is None else int(time.time() - age),
        "description": row["description"],
        "publicKey": row["wireguard"],
        "routes": [{"prefix": route["prefix"], "path": route["path"]} for route in own_routes],
        "services": {each["name"]: f"{each['protocol']}/{each['port']}" for each in row["services"]},
        "stats": {
            "totalTransmit": row["sent"],
            "totalReceived": row["received"],
            "keepaliveInterval": peer["keepalive"] * _NANOSECONDS_PER_SECOND if peer else 0,
            "allowedIps": peer["allowed_ips"] if peer else [],
        },
    }
