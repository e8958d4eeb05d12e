"""Operations that make files for wg-quick: of a new device without smeg-node, or of this node."""

from __future__ import annotations

from typing import Annotated

from fastapi import APIRouter, Path, Query, Response
from pydantic import BaseModel, Field

from smeg.api.bodies import Body
from smeg.api.daemon import DaemonParam
from smeg.api.models import Configuration
from smeg.api.notations import (
    DURATION,
    Address,
    Label,
    MeshInPath,
)
from smeg.api.qr import svg
from smeg.api.responses import json
from smeg.cli.exporting import add_static_client
from smeg.commands.devices import MAX_STATIC_LIFETIME
from smeg.device.wg_quick import wg_quick

router = APIRouter()


class NewDevice(Body):
    name: Label = Field(examples=["phone"])
    expires: Annotated[int, Field(ge=1, le=MAX_STATIC_LIFETIME), DURATION] | None = Field(
        None, description="seconds, or a duration like `30d`; a year without it", examples=[2592000]
    )
    dns: list[Address] = Field([], max_length=8, description="DNS servers for the device.", examples=[["9.9.9.9"]])


class MadeDevice(BaseModel):
    name: str
    address: str
    expires: int
    configuration: str = Field(description="For WireGuard on the device; holds its private key.")
    qr: str | None = Field(None, description="The same as a QR code in SVG; only on request.")


class DeletedDevice(BaseModel):
    name: str


@router.post("/meshes/{mesh}/devices", status_code=201, response_model=MadeDevice)
def add_device(
    daemon: DaemonParam,
    mesh: MeshInPath,
    body: NewDevice,
    qr: Annotated[bool, Query(description="Include the file as a QR code, for a phone.")] = False,
) -> Response:
    """Add a device that cannot run smeg-node, behind this node. The answer has the only copy of its private key."""
    client, text = add_static_client(daemon.ask, mesh, body.name, body.expires, body.dns)
    return json({**client, "configuration": text, **({"qr": svg(text)} if qr else {})}, 201)


@router.delete("/meshes/{mesh}/devices/{name}", response_model=DeletedDevice)
def delete_device(daemon: DaemonParam, mesh: MeshInPath, name: Annotated[Label, Path(examples=["phone"])]) -> Response:
    """Remove a device that this node has added."""
    return json(daemon.ask("delete-static", {"mesh": mesh, "name": name}))


@router.get("/meshes/{mesh}/wg-quick", response_model=Configuration)
def export(daemon: DaemonParam, mesh: MeshInPath) -> Response:
    """The present configuration of the interface as a file for wg-quick, without the private key."""
    return json({"configuration": wg_quick(daemon.ask("plan", {"mesh": mesh}), None)})
