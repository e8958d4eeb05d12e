"""Operations that change something or send packets."""

from __future__ import annotations

import io
from typing import Annotated, Literal

import segno
from fastapi import APIRouter, Path, Query, Response
from pydantic import BaseModel, Field

from smeg.api import bodies
from smeg.api import models as m
from smeg.api.daemon import DaemonParam
from smeg.api.notations import Label
from smeg.api.read_operations import Mesh
from smeg.api.responses import json
from smeg.cli.connectivity import ping_along
from smeg.cli.exporting import add_static_client
from smeg.cli.joining import JOIN_TIMEOUT, join_arguments
from smeg.cli.sharing import start_ipv4
from smeg.local.codes import is_code, parse_code

router = APIRouter()

ServiceName = Annotated[
    str, Path(min_length=1, max_length=15, pattern="^[A-Za-z0-9]+(-[A-Za-z0-9]+)*$", examples=["http"])
]


class Rotated(BaseModel):
    mesh: str
    address: str = Field(description="The new address, which works when `signer` has signed for it.")
    former: str
    overlap: int = Field(0, description="seconds for which the former address works, too")
    signer: str = Field(description="The name of the admin that signs the new key.")
    only_new: list[str] = Field([], description="Members whose release cannot reach the former address.")


@router.post("/meshes", status_code=201, response_model=m.MadeMesh)
def new_mesh(daemon: DaemonParam, body: bodies.NewMesh) -> Response:
    """Create a mesh. This node becomes its first member and has its admin key."""
    created = daemon.ask("new-mesh", {"name": body.name})
    start_ipv4(daemon.ask, created, body.ipv4)
    return json(created, 201)


@router.post("/meshes/join", status_code=201, response_model=m.MadeMesh)
def join_mesh(daemon: DaemonParam, body: bodies.Joining) -> Response:
    """Join a mesh with a token or a short code. Answers when this node is a member, or with the reason why not."""
    invitation = parse_code(body.token) if is_code(body.token) else body.token
    return json(daemon.ask("join-mesh", join_arguments(daemon.ask, invitation), JOIN_TIMEOUT), 201)


@router.delete("/meshes/{mesh}", response_model=m.LeftMesh)
def leave_mesh(daemon: DaemonParam, mesh: Mesh) -> Response:
    """Leave a mesh, and remove its interface and keys from this node. Root and admin keys stay on disk."""
    return json(daemon.ask("leave-mesh", {"mesh": mesh}))


@router.post("/meshes/{mesh}/invites", status_code=201, response_model=m.Invite)
def invite(
    daemon: DaemonParam,
    mesh: Mesh,
    body: bodies.Inviting,
    qr: Annotated[bool, Query(description="Include the token as a QR code.")] = False,
) -> Response:
    """Create a token with which others can join. Needs the mesh's admin key on this node."""
    token = str(daemon.ask("invite", {"mesh": mesh, **body.model_dump()}).get("token", ""))
    return json({"token": token, **({"qr": svg(token)} if qr else {})}, 201)


@router.post("/meshes/{mesh}/evictions", status_code=201, response_model=m.Evicted)
def evict(daemon: DaemonParam, mesh: Mesh, body: bodies.Evicting) -> Response:
    """Remove a member permanently, on all members. Needs the mesh's admin key on this node."""
    return json(daemon.ask("evict", {"mesh": mesh, **body.model_dump()}), 201)


@router.post("/meshes/{mesh}/keys", status_code=202, response_model=Rotated)
def rotate_key(daemon: DaemonParam, mesh: Mesh, body: bodies.Rotating) -> Response:
    """Replace this node's WireGuard key, and with it its address, as soon as an admin has signed the new one."""
    arguments = {"end_old": True} if body.end_old else {"overlap": body.overlap}
    return json(daemon.ask("rotate-key", {"mesh": mesh, **arguments}), 202)


@router.put("/meshes/{mesh}/alias", response_model=m.Card)
def put_alias(daemon: DaemonParam, mesh: Mesh, body: bodies.Alias) -> Response:
    """Give this node a second name. An alias that another member has is rejected."""
    return json(daemon.ask("put-alias", {"mesh": mesh, "alias": body.alias}))


@router.put("/meshes/{mesh}/description", response_model=m.Card)
def put_description(daemon: DaemonParam, mesh: Mesh, body: bodies.Description) -> Response:
    """Describe this node to the members."""
    return json(daemon.ask("put-description", {"mesh": mesh, "description": body.description}))


@router.put("/meshes/{mesh}/services/{name}", response_model=m.Card)
def set_service(daemon: DaemonParam, mesh: Mesh, name: ServiceName, body: bodies.ServiceHere) -> Response:
    """Announce a service of this node. An earlier announcement of it is replaced."""
    service = {"name": name.lower(), **body.model_dump()}
    return json(daemon.ask("set-service", {"mesh": mesh, "service": service}))


@router.delete("/meshes/{mesh}/services/{name}", response_model=m.Card)
def delete_service(
    daemon: DaemonParam,
    mesh: Mesh,
    name: ServiceName,
    protocol: Annotated[Literal["tcp", "udp"] | None, Query(description="Only this protocol. Default: both.")] = None,
) -> Response:
    """Withdraw a service of this node."""
    arguments = {"mesh": mesh, "name": name, **({"protocol": protocol} if protocol else {})}
    return json(daemon.ask("delete-service", arguments))


@router.post("/meshes/{mesh}/devices", status_code=201, response_model=m.MadeDevice)
def add_device(
    daemon: DaemonParam,
    mesh: Mesh,
    body: bodies.NewDevice,
    qr: Annotated[bool, Query(description="Include the file as a QR code, for a phone.")] = False,
) -> Response:
    """Add a device that cannot run smeg-node, behind this node. The answer has the only copy of its private key."""
    client, text = add_static_client(daemon.ask, mesh, body.name, body.expires, body.dns)
    return json({**client, "configuration": text, **({"qr": svg(text)} if qr else {})}, 201)


@router.delete("/meshes/{mesh}/devices/{name}", response_model=m.DeletedDevice)
def delete_device(daemon: DaemonParam, mesh: Mesh, name: Annotated[Label, Path(examples=["phone"])]) -> Response:
    """Remove a device that this node has added."""
    return json(daemon.ask("delete-static", {"mesh": mesh, "name": name}))


@router.post("/reload", response_model=m.Reloaded)
def reload(daemon: DaemonParam) -> Response:
    """Have the daemon read its configuration file again, without dropping a tunnel."""
    return json(daemon.ask("reload"))


@router.post("/pings", response_model=m.Pinged)
def ping(daemon: DaemonParam, body: bodies.Pinging) -> Response:
    """Ping a member or an address through the mesh, and show the path to it."""
    return json(ping_along(daemon.ask("why", {"destination": body.node}), body.count))


def svg(text: str) -> str | None:
    """A QR code as an SVG picture, dark on light on any background. None if the text is too long."""
    try:
        code = segno.make(text, error="l", micro=False)
    except segno.DataOverflowError:
        return None
    out = io.BytesIO()
    code.save(out, kind="svg", border=4, scale=4, dark="#000", light="#fff", xmldecl=False, svgns=True)
    return out.getvalue().decode()
