"""Implements the REST operations that generate wg-quick configuration files, for a device or for this node.

A device may get a second file, which connects to a spare peer. `export --static`
calls a device a static client, and makes a single file, without the mesh's DNS names.
"""

from typing import Annotated, NotRequired, TypedDict

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.guests import IgnoredAnswers
from smeg.api.operations import operation
from smeg.api.qr import QrField, QrOption, qr_field, svg
from smeg.client.device_peers import choose_peer
from smeg.client.device_removal import locate_device, suspend_device, switch_request
from smeg.client.device_warnings import default_endpoint_warning
from smeg.client.devices import NewDeviceFields, NewFiles, new_device, prepare_move
from smeg.client.exported_devices import new_exported_device
from smeg.client.wg_quick import wg_quick
from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.commands.declaration import Http
from smeg.commands.devices import (
    ENABLE_DEVICE,
    PREPARE_DEVICE,
    AtPeer,
    DeviceArguments,
    DeviceOptions,
    ExpiringDeviceArguments,
    PreparedMove,
    SwitchedDevice,
    WithExpectedKey,
)
from smeg.commands.invitations import WithReach
from smeg.commands.routes import PLAN
from smeg.commands.values import Constraints, InMesh
from smeg.errors import LocalError

router = APIRouter()


class NewDevice(ExpiringDeviceArguments, QrOption):
    dns: NotRequired[Annotated[list[str], Constraints("ip addresses", example=["9.9.9.9"])]]
    """DNS servers for the device."""


class Configuration(TypedDict):
    configuration: str  # The text of a configuration file.


class CreatedDevice(NewDeviceFields, Configuration, QrField):
    """The new device, with its configuration file."""


@operation(router, Http("POST /meshes/{mesh}/devices", name="add_device", status=201, query=("qr",)))
def add_static_device(daemon: Daemon, arguments: NewDevice) -> CreatedDevice:
    """Add a device as `export --static` does, without names. The answer has the only copy of its private key."""
    mesh = arguments["mesh"]
    name = arguments["name"]
    expires = arguments.get("expires")
    with new_exported_device(daemon.ask, mesh, name, expires, arguments.get("dns", ())) as (client, text):
        return {**client, "configuration": text, **qr_field(arguments, text)}


class CreateFilesRequest(DeviceOptions, QrOption):
    public_key: NotRequired[Annotated[str, Constraints(high=64)]]
    """A key that was made on the device. Then the files have no private key, and there are no QR codes."""
    lasts: NotRequired[Annotated[int, Constraints("duration", low=1, high=ADMIN_CERTIFICATE_LIFETIME)] | None]
    """Only for a new device, on an admin: how long its access lasts. Unlike `expires`, this can be extended."""
    android: NotRequired[bool]
    """Has no effect: the same file suits every system."""


class QrFields(QrField):
    spare_qr: NotRequired[str | None]
    """The file for the spare peer as a QR code in SVG; only on request."""


class FilesWithQr(NewFiles, QrFields):
    """The configuration files of a device, optionally also as QR codes."""


class AddFilesRequest(CreateFilesRequest, WithReach, IgnoredAnswers):
    """The options of a new device."""


@operation(router, Http("POST /meshes/{mesh}/device-files", name="device_add", status=201, query=("qr",)))
def create_device_files(daemon: Daemon, arguments: AddFilesRequest) -> FilesWithQr:
    """Add a phone or a computer with the WireGuard app. The answer has the only copy of its private key."""
    return _create_files(daemon, arguments, renew=False, reach=arguments.get("reach"))


class RenewFilesRequest(CreateFilesRequest):
    no_spare: NotRequired[bool]
    """Remove the spare peer. An empty `spare` does the same."""
    new_peer: NotRequired[Annotated[str, Constraints("name or id", example="web")] | None]
    """Only on an admin: move the device to this peer, even if its own is gone."""
    replaces: NotRequired[Annotated[str, Constraints(high=64)]]
    """Renew the device only if it has this public WireGuard key."""


@operation(router, Http("POST /meshes/{mesh}/devices/{name}/files", status=201, query=("qr",)))
def device_renew(daemon: Daemon, arguments: RenewFilesRequest) -> FilesWithQr:
    """Give a device a new file with a new key, and end its old key. Whatever is left out stays as it was.
    The answer has the only copy of the private key."""
    if arguments.pop("no_spare", False):
        if arguments.get("spare") or arguments.get("failover"):
            raise LocalError("bad-argument", "spare and no_spare contradict each other", "give only one of them")
        arguments["spare"] = ""
    move = None
    if new_peer := arguments.pop("new_peer", None):
        name = ".".join(filter(None, (arguments["name"], arguments.get("peer"))))
        move = prepare_move(daemon.ask, arguments["mesh"], name, new_peer)
    replaces = arguments.pop("replaces", None)
    return _create_files(daemon, arguments, renew=True, move=move, replaces=replaces)


class DeviceAtPeer(DeviceArguments, AtPeer, WithExpectedKey):
    """A device of this node or, on an admin, of any peer. An admin needs `peer` if several have such a device."""


@operation(router, Http("PUT /meshes/{mesh}/devices/{name}/disabled", query=("peer", "wireguard")))
def disable_device(daemon: Daemon, arguments: DeviceAtPeer) -> SwitchedDevice:
    """Suspend a device. It keeps its name and its addresses."""
    key = arguments.get("wireguard")
    return suspend_device(daemon.ask, arguments["mesh"], arguments["name"], arguments.get("peer"), key)


@operation(router, Http("DELETE /meshes/{mesh}/devices/{name}/disabled"))
def enable_device(daemon: Daemon, arguments: DeviceAtPeer) -> SwitchedDevice:
    """Let a disabled device connect again, with the file that it has."""
    peer, name = locate_device(daemon.ask, arguments["mesh"], arguments["name"], arguments.get("peer"))
    return peer.ask(ENABLE_DEVICE(switch_request(arguments["mesh"], name, arguments.get("wireguard"))))


class DefaultEndpointRequest(InMesh, AtPeer):
    """Where a new device would be added."""


class DefaultEndpoint(TypedDict):
    peer: str | None
    """The id of the device's peer, or null if that is this node."""
    endpoint: str
    warning: str
    """Empty unless a device may not reach this endpoint from outside."""


@operation(router, Http("GET /meshes/{mesh}/device-endpoint"))
def device_endpoint(daemon: Daemon, arguments: DefaultEndpointRequest) -> DefaultEndpoint:
    """The endpoint that the file of a new device gets by default."""
    peer = choose_peer(daemon.ask, {"mesh": arguments["mesh"], "peer": arguments.get("peer")})
    device = peer.ask(PREPARE_DEVICE({"mesh": arguments["mesh"]}))
    warning = default_endpoint_warning(device, f"smeg-cli device add {arguments['mesh']} NAME")
    return {"peer": peer.node or None, "endpoint": device["endpoint"], "warning": warning}


def _create_files(
    daemon: Daemon,
    arguments: CreateFilesRequest,
    *,
    renew: bool,
    reach: list[str] | None = None,
    move: PreparedMove | None = None,
    replaces: str | None = None,
) -> FilesWithQr:
    options = CreateFilesRequest(**arguments)
    wants_qr = options.pop("qr", False)
    public_key = options.pop("public_key", None)
    lasts = options.pop("lasts", None)
    options.pop("android", False)
    with new_device(
        daemon.ask, options, public_key, renew, lasts=lasts, reach=reach, move=move, replaces=replaces
    ) as files:
        codes: QrFields = {}
        if wants_qr and files["has_private_key"]:
            codes["qr"] = svg(files["configuration"])
            if "spare_configuration" in files:
                codes["spare_qr"] = svg(files["spare_configuration"])
        return {**files, **codes}


@operation(router, Http("GET /meshes/{mesh}/wg-quick"))
def export(daemon: Daemon, arguments: InMesh) -> Configuration:
    """The present configuration of the interface as a file for wg-quick, without the private key."""
    return {"configuration": wg_quick(daemon.ask(PLAN({"mesh": arguments["mesh"]})), None)}
