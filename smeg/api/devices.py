"""Operations that make files for wg-quick: of a new device without smeg-node, or of this node."""

from __future__ import annotations

from typing import Annotated, NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.api.qr import WantsQr, WithQr, with_qr
from smeg.commands.declaration import Http
from smeg.commands.devices import TimedDevice
from smeg.commands.routes import PLAN
from smeg.commands.values import InMesh, Value
from smeg.device.wg_quick import wg_quick
from smeg.steps.devices import NewClient, add_static_client

router = APIRouter()


class NewDevice(TimedDevice, WantsQr):
    dns: NotRequired[Annotated[list[str], Value("addresses", example=["9.9.9.9"])]]
    """DNS servers for the device."""


class Configuration(TypedDict):
    configuration: str


class MadeDevice(NewClient, Configuration, WithQr):
    pass


@operation(router, Http("POST /meshes/{mesh}/devices", status=201, query=("qr",)))
def add_device(daemon: Daemon, arguments: NewDevice) -> MadeDevice:
    """Add a device that cannot run smeg-node, behind this node. The answer has the only copy of its private key."""
    mesh, name, expires = arguments["mesh"], arguments["name"], arguments.get("expires")
    client, text = add_static_client(daemon.ask, mesh, name, expires, arguments.get("dns", ()))
    return {**client, "configuration": text, **with_qr(arguments, text)}


@operation(router, Http("GET /meshes/{mesh}/wg-quick"))
def export(daemon: Daemon, arguments: InMesh) -> Configuration:
    """The present configuration of the interface as a file for wg-quick, without the private key."""
    return {"configuration": wg_quick(daemon.ask(PLAN({"mesh": arguments["mesh"]})), None)}
